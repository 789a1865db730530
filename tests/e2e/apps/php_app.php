<?php
// A PHP application that renews the session with each charge.
session_save_path(__DIR__);

switch (parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH)) {
case '/login':
    session_start();
    $_SESSION['user_id'] = $_GET['user'];
    break;
case '/charges':
    session_start();
    session_regenerate_id(true);
    header('Content-Length: 32', true, 201);
    echo bin2hex(random_bytes(16));
    break;
case '/whoami':
// EXAMPLE whoami/plain.php
}
