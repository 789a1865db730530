// Go's reverse proxy. Its arguments are its own address and the backend's. A test fills in the transport.
package main

import (
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
)

func main() {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: os.Args[2]})
	proxy.Transport = &http.Transport{}
	log.Fatal(http.ListenAndServe(os.Args[1], proxy))
}
