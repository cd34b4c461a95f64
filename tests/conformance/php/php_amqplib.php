<?php
// PHP's client `php-amqplib`: confirms, returns, consumers with manual acks, batches, RPC, errors.

require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Exception\AMQPProtocolChannelException;
use PhpAmqpLib\Message\AMQPMessage;
use PhpAmqpLib\Wire\AMQPTable;

// For a connection, a read or a write. A busy machine exceeds the library's 3 s.
const WAIT = 60;

// Any warning fails the scenario.
set_error_handler(function ($level, $text, $file, $line) {
    throw new ErrorException($text, 0, $level, $file, $line);
});

$arguments = [];
foreach (array_slice($argv, 1) as $word) {
    [$key, $value] = explode('=', $word, 2);
    $arguments[$key] = $value;
}

/** A name of this run, for brokers that outlive one scenario. */
function name(string $base): string
{
    global $arguments;
    return $base . ($arguments['run'] ?? '');
}

function equal($expected, $actual, string $what): void
{
    if ($expected !== $actual) {
        throw new Exception("$what: expected " . json_encode($expected) . ', found ' . json_encode($actual));
    }
}

function confirms($connection): void
{
    $channel = $connection->channel();
    $answers = [];
    $channel->set_ack_handler(function ($message) use (&$answers) {
        $answers[] = 'ack ' . $message->body;
    });
    $channel->set_return_listener(function ($code, $text, $exchange, $key, $message) use (&$answers) {
        $answers[] = "$code $text " . $message->body;
    });
    $channel->confirm_select();
    [$queue] = $channel->queue_declare('', false, false, true);
    $exchange = name('php.logs');
    $channel->exchange_declare($exchange, 'direct');
    $channel->queue_bind($queue, $exchange, 'error');
    $headers = new AMQPTable(['retries' => 3, 'tags' => ['a', 'b']]);
    $options = ['delivery_mode' => AMQPMessage::DELIVERY_MODE_PERSISTENT, 'application_headers' => $headers];
    $channel->basic_publish(new AMQPMessage('stored', $options), $exchange, 'error', true);
    $channel->wait_for_pending_acks_returns(WAIT);
    $channel->basic_publish(new AMQPMessage('lost'), $exchange, 'info', true);
    $channel->wait_for_pending_acks_returns(WAIT);
    equal(['ack stored', '312 NO_ROUTE lost', 'ack lost'], $answers, 'answers of the broker');
    $message = $channel->basic_get($queue, true);
    equal($headers->getNativeData(), $message->get('application_headers')->getNativeData(), 'headers');
    $channel->exchange_delete($exchange);
    $channel->close();
}

function consume($connection): void
{
    $channel = $connection->channel();
    $channel->basic_qos(0, 10, false);
    [$queue] = $channel->queue_declare('', false, false, true, true, false, new AMQPTable(['x-max-length' => 100]));
    for ($n = 0; $n < 50; $n++) {
        $channel->batch_basic_publish(new AMQPMessage((string) $n), '', $queue);
    }
    $channel->publish_batch();
    $done = [];
    $channel->basic_consume($queue, '', false, false, false, false, function ($message) use (&$done) {
        if ($message->body % 10 === 0 && !$message->isRedelivered()) {
            $message->nack(true);
            return;
        }
        $done[] = (int) $message->body;
        $message->ack();
    });
    while (count($done) < 50) {
        $channel->wait(null, false, WAIT);
    }
    sort($done);
    equal(range(0, 49), $done, 'acknowledged messages');
    $channel->close();
}

function rpc($connection): void
{
    $server = $connection->channel();
    [$requests] = $server->queue_declare('', false, false, true);
    $server->basic_consume($requests, '', false, true, false, false, function ($request) {
        $reply = new AMQPMessage('re: ' . $request->body, ['correlation_id' => $request->get('correlation_id')]);
        $request->getChannel()->basic_publish($reply, '', $request->get('reply_to'));
    });
    $client = $connection->channel();
    [$replies] = $client->queue_declare('', false, false, true);
    $answer = null;
    $client->basic_consume($replies, '', false, true, false, false, function ($reply) use (&$answer) {
        $answer = $reply->get('correlation_id') . ' ' . $reply->body;
    });
    $request = new AMQPMessage('why?', ['correlation_id' => 'id-1', 'reply_to' => $replies]);
    $client->basic_publish($request, '', $requests);
    $server->wait(null, false, WAIT);
    $client->wait(null, false, WAIT);
    equal('id-1 re: why?', $answer, 'answer');
    $client->close();
    $server->close();
}

function errors($connection): void
{
    try {
        $connection->channel()->queue_declare(name('php.missing'), true);
        throw new Exception('a missing queue was found');
    } catch (AMQPProtocolChannelException $refused) {
        $text = "NOT_FOUND - no queue '" . name('php.missing') . "' in vhost '/'";
        equal([404, $text], [$refused->amqp_reply_code, $refused->amqp_reply_text], 'refusal');
    }
}

$connection = new AMQPStreamConnection(
    $arguments['host'] ?? '127.0.0.1', $arguments['amqp'], 'guest', 'guest',
    connection_timeout: WAIT, read_write_timeout: WAIT,
);
foreach (['confirms', 'consume', 'rpc', 'errors'] as $part) {
    $part($connection);
    echo "ok $part\n";
}
$connection->close();
echo "passed\n";
