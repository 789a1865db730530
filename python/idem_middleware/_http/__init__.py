"""What the frameworks share.

Each has two parts. The guard of a route claims the key, after the login. The recorder lies outside all middleware, so a
record has the response as the client gets it. A Visit connects the two.
"""
