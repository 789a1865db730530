<?php
// A Laravel application. Laravel encrypts the session's cookie anew for each response.
require 'Illuminate/autoload.php';

use Illuminate\Auth\GenericUser;
use Illuminate\Contracts\Auth\Authenticatable;
use Illuminate\Support\Facades\{Facade, Route};

class Everybody implements Illuminate\Contracts\Auth\UserProvider
{
    public function retrieveById($id) { return new GenericUser(['id' => $id]); }
    public function retrieveByToken($id, $token) {}
    public function updateRememberToken(Authenticatable $user, $token) {}
    public function retrieveByCredentials(array $credentials) {}
    public function validateCredentials(Authenticatable $user, array $credentials) {}
}

$app = new Illuminate\Foundation\Application(__DIR__);
Facade::setFacadeApplication($app);
$app->instance('request', Illuminate\Http\Request::capture());
$app->instance('config', new Illuminate\Config\Repository([
    'app' => ['key' => str_repeat('k', 32), 'cipher' => 'AES-256-CBC'],
    'auth' => ['defaults' => ['guard' => 'web'], 'guards' => ['web' => ['driver' => 'session', 'provider' => 'users']],
               'providers' => ['users' => ['driver' => 'everybody']]],
    'session' => ['driver' => 'file', 'files' => __DIR__, 'cookie' => 'laravel_session', 'lifetime' => 120, 'path' => '/',
                  'domain' => null, 'secure' => false, 'expire_on_close' => false, 'lottery' => [0, 100]],
    'view' => ['paths' => [], 'compiled' => __DIR__],
]));
foreach (['Auth', 'Cookie', 'Encryption', 'Filesystem', 'Session', 'View'] as $part) {
    $app->register("Illuminate\\$part\\{$part}ServiceProvider");
}
$app->boot();
auth()->provider('everybody', fn () => new Everybody());

$web = [Illuminate\Cookie\Middleware\EncryptCookies::class, Illuminate\Session\Middleware\StartSession::class];
Route::middleware($web)->group(function () {
    Route::get('/login', function () { auth()->loginUsingId(request('user')); });
    Route::post('/charges', fn () => response(bin2hex(random_bytes(16)), 201, ['Content-Length' => 32]));
// EXAMPLE whoami/laravel.php
});

Route::dispatch($app['request'])->send();
