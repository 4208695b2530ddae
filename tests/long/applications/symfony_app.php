<?php
// SPDX-License-Identifier: Apache-2.0
// A Symfony Messenger worker with the default retries ("work"), or a sender of the job on each line of its input.
require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Amqp/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/DependencyInjection/autoload.php';

use Symfony\Component\DependencyInjection\ServiceLocator;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger;
use Symfony\Component\Messenger\Bridge\Amqp\Transport as Amqp;

function report(array $fields): void
{
    echo json_encode($fields + ['at' => microtime(true)]), "\n";
}

$transport = new Amqp\AmqpTransport(Amqp\Connection::fromDsn(
    explode(' ', getenv('BROKERS'))[0] . '/%2f/messages',
    ['confirm_timeout' => 30, 'queues' => ['messages' => ['arguments' => ['x-max-priority' => 9]]]]
));

if ($argv[1] === 'send') {
    while ($job = json_decode((string) fgets(STDIN))) {
        $transport->send(new Messenger\Envelope($job, [
            new Messenger\Stamp\DelayStamp(1000 * ($job->delay ?? 0)),
            new Amqp\AmqpStamp(null, AMQP_NOPARAM, ['priority' => $job->priority ?? 0]),
        ]));
        report(['sent' => $job->name]);
    }
    exit;
}

$retries = 0;
$events = new EventDispatcher();
$events->addListener(Messenger\Event\WorkerMessageReceivedEvent::class, function ($event) use (&$retries) {
    $retries = Messenger\Stamp\RedeliveryStamp::getRetryCountFromEnvelope($event->getEnvelope());
});
$events->addSubscriber(new Messenger\EventListener\SendFailedMessageForRetryListener(
    new ServiceLocator(['jobs' => fn () => $transport]),
    new ServiceLocator(['jobs' => fn () => new Messenger\Retry\MultiplierRetryStrategy(3, 1000, 2)])
));
$handle = function (stdClass $job) use (&$retries) {
    if ($retries < ($job->failures ?? 0)) {
        throw new RuntimeException('not yet');
    }
    report(['done' => $job->name, 'retries' => $retries]);
};
$bus = new Messenger\MessageBus([
    new Messenger\Middleware\HandleMessageMiddleware(new Messenger\Handler\HandlersLocator(['stdClass' => [$handle]])),
]);
(new Messenger\Worker(['jobs' => $transport], $bus, $events))->run(['sleep' => 100000]);
