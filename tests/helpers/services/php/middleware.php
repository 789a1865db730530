<?php

// PHP under compression, CORS and a login by session. test_middleware.py describes the routes.

use Symfony\Component\HttpFoundation\{JsonResponse, Request};

require 'vendor/autoload.php';
require 'Symfony/Component/HttpFoundation/autoload.php';

const INSERT = 'INSERT INTO charges (amount) VALUES (10)';
$answer = ['padding' => str_repeat('x', 2000)];

ob_start('ob_gzhandler');
header('Access-Control-Allow-Origin: https://shop.example');
header('Access-Control-Allow-Credentials: true');
session_start(['save_path' => __DIR__]);

if (parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH) === '/login') {
    $_SESSION['user'] = 'alice';
} elseif (!isset($_SESSION['user'])) {
    http_response_code(401);
} else {
    setcookie(session_name(), session_id());
    if (getenv('VARIANT') === 'symfony') {
        Idem\respond(new PDO('pgsql:'), Request::createFromGlobals(), function (PDO $db) use ($answer) {
            $db->exec(INSERT);
            return new JsonResponse($answer, 201);
        })->send();
    } else {
        Idem\exactlyOnce(new PDO('pgsql:'), function (PDO $db) use ($answer) {
            $db->exec(INSERT);
            http_response_code(201);
            header('Content-Type: application/json');
            echo json_encode($answer);
        });
    }
}
