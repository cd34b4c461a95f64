# Ruby's STOMP client in each version: headers, acknowledgements, transactions and replies.

require "stomp"
require "timeout"
require_relative "timeouts"

ARGUMENTS = ARGV.to_h { |word| word.split("=", 2) }

def equal(expected, actual, what)
  raise "#{what}: expected #{expected.inspect}, found #{actual.inspect}" unless expected == actual
end

def connect(version)
  host = ARGUMENTS.fetch("host", "127.0.0.1")
  headers = version == "1.0" ? {} : { "accept-version" => version, "host" => host, "heart-beat" => "0,0" }
  address = { login: "guest", passcode: "guest", host: host, port: ARGUMENTS.fetch("stomp", "61613").to_i }
  Stomp::Client.new(hosts: [address], connect_headers: headers, reliable: false, **STOMP_TIMEOUTS)
end

def take(queue)
  Timeout.timeout(ANSWER_S) { queue.pop }
end

def subscribe(client, destination, headers = {})
  Queue.new.tap { |inbox| client.subscribe(destination, headers) { |message| inbox << message } }
end

# Yields a block for the receipt of a frame, and waits for it.
def confirmed
  receipts = Queue.new
  yield proc { |receipt| receipts << receipt }
  take(receipts)
end

def exercise(version)
  queue = "/queue/ruby.#{version}#{ARGUMENTS.fetch("run", "")}"
  client = connect(version)
  equal(version, client.protocol, "version")
  %w[aborted committed].each do |name|
    client.begin(name)
    client.publish(queue, name, transaction: name, persistent: true, colour: "green")
    name == "aborted" ? client.abort(name) : client.commit(name)
  end
  client.publish(queue, "a\0b", persistent: true)
  inbox = subscribe(client, queue, ack: "client-individual")
  first, second = take(inbox), take(inbox)
  equal(%w[committed green], [first.body, first.headers["colour"]], "the committed message")
  equal("a\0b", second.body, "bytes")
  confirmed { |done| client.acknowledge(second, &done) }
  client.close

  client = connect(version)
  inbox = subscribe(client, queue)
  again = take(inbox)
  equal(%w[committed true], [again.body, again.headers["redelivered"]], "what was not acknowledged")
  replies = subscribe(client, "/temp-queue/replies")
  client.publish(queue, "ask", "reply-to" => "/temp-queue/replies", suppress_content_length: true)
  client.publish(take(inbox).headers["reply-to"], "answer")
  equal("answer", take(replies).body, "reply")
  client.close
  puts "ok STOMP #{version}"
  $stdout.flush
end

begin
  %w[1.0 1.1 1.2].each { |version| exercise(version) }
  puts "passed"
rescue StandardError => e
  puts "FAILED #{e.inspect}", e.backtrace
  exit 1
end
