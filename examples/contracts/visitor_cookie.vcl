# Lets Varnish use its cache although the contract double-submit sets a cookie.
# Put this into vcl_recv, after any lines that remove other cookies.
#
# It removes idem_visitor only if that is the only cookie. If you always removed
# it, Idem would keep setting new values, and a double click could then look
# like two people.
if (req.http.Cookie ~ "^idem_visitor=[^;]*$") {
    unset req.http.Cookie;
}
