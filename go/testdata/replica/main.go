// Opens a memory: store outside of a test, and prints the errors without and with the setting
// local-store.
package main

import (
	"fmt"

	"idem.invalid/middleware/idem"
)

func main() {
	_, byDefault := idem.Open("memory:")
	_, ifAllowed := idem.Open("memory:", idem.Set("local-store", "allow"))
	fmt.Printf("%v\n%v", byDefault, ifAllowed)
}
