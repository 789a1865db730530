# Lets Varnish use its cache although the contract double-submit sets a cookie.
# Put this into vcl_recv, after any lines that remove other cookies.
#
# It removes idem_visitor from a GET or HEAD that has no other cookie. A write
# must keep it, because Idem recognizes a double click by that cookie.
if ((req.method == "GET" || req.method == "HEAD") &&
    req.http.Cookie ~ "^idem_visitor=[^;]*$") {
    unset req.http.Cookie;
}
