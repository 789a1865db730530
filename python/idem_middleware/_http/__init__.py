"""What the frameworks share.

Each has two parts. The guard of a route claims the key, after the login. The recorder lies outside
all middleware, so a record has the response as the client gets it. A TrackedRequest connects the
two.

    TrackedRequest     any request that passes the recorder, guarded or not
    Exchange           the messages to and from the engine about one request or job
    Waiter             a duplicate that waits for the first response
    HandlerRun         one execution of the handler, if the engine has allowed it
    ResponseRecording  the copy of that execution's response
"""
