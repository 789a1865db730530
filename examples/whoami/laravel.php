<?php
// Tells Idem who is signed in. See docs/gateway/callers.md.
// Paste it into routes/web.php.
Route::get('/whoami', function () {
    session()->reflash();    // keeps flash data for the real request
    return auth()->check()
        ? response()->noContent(204, ['X-Account' => auth()->id()])
        : response('', 401);
});
