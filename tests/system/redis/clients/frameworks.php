<?php
// frameworks.php CASE HOST PORT DATABASE: runs a case of ../frameworks.rs, and prints a word for each request.

require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/RateLimiter/autoload.php';

use Illuminate\Cache\RateLimiter;
use Illuminate\Cache\RedisStore;
use Illuminate\Cache\Repository;
use Illuminate\Redis\RedisManager;
use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\RateLimiter\RateLimiterFactory;
use Symfony\Component\RateLimiter\Storage\CacheStorage;

const LIMIT = 3;

// Laravel 8 and Symfony 5 are older than Debian's PHP.
error_reporting(E_ALL & ~E_DEPRECATED);
[, $case, $host, $port, $database] = $argv;

$redis = new Redis();
$redis->connect($host, (int) $port);
$redis->select((int) $database);
$laravel = new RedisManager(null, 'phpredis', ['default' => compact('host', 'port', 'database')]);
$laravel = new RateLimiter(new Repository(new RedisStore($laravel)));
$window = ['id' => 'login', 'policy' => 'fixed_window', 'limit' => LIMIT, 'interval' => '1 hour'];
$symfony = new RateLimiterFactory($window, new CacheStorage(new RedisAdapter($redis)));

$admits = [
    'incr' => function () use ($redis) {
        $replies = $redis->multi()->incr('login')->expireAt('login', time() + 3600)->exec();
        if ($replies === false) {
            throw new RuntimeException($redis->getLastError());
        }
        return $replies[0] <= LIMIT;
    },
    'eval' => fn () => $redis->eval("return redis.call('INCR', KEYS[1])", ['script'], 1) <= LIMIT,
    'text' => fn () => $redis->set('text', 'a') !== null,
    'laravel' => fn () => $laravel->attempt('alice', LIMIT, fn () => true, 3600),
    'symfony' => fn () => $symfony->create('alice')->consume()->isAccepted(),
][$case];

for ($request = 0; $request < 2 * LIMIT; $request++) {
    try {
        echo $admits() ? "admitted\n" : "denied\n";
    } catch (RedisException $exception) {
        echo strtok($exception->getMessage(), ' '), "\n";
    }
}
