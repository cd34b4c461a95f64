# The time-outs of all Ruby clients. A busy machine exceeds the libraries' own, so they only catch a hang here.

# For a handshake, an answer, or a message that must come.
ANSWER_S = 60

BUNNY_TIMEOUTS = {
  connection_timeout: ANSWER_S, read_timeout: ANSWER_S, write_timeout: ANSWER_S, continuation_timeout: 1000 * ANSWER_S
}.freeze

STOMP_TIMEOUTS = { parse_timeout: ANSWER_S, start_timeout: ANSWER_S }.freeze
