<?php
// Holds a request for /held until its worker is told to end: the signal interrupts sleep().
if ($_SERVER['REQUEST_URI'] === '/held') {
    file_put_contents($_SERVER['HELD'], getmypid());
    sleep(60);
    sleep(2); // Without process_control_timeout, the worker is killed meanwhile.
}
http_response_code(201);
header('Content-Length: 2');
echo 'ok';
