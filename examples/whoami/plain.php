<?php
// Tells Idem who is signed in. See docs/gateway/callers.md.
// Serve it as /whoami.
session_start(['read_and_close' => true]);
if (isset($_SESSION['user_id'])) {
    header('X-Account: ' . $_SESSION['user_id']);
} else {
    http_response_code(401);
}
