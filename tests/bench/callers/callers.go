// For each line "CALLERS MILLISECONDS BYTES", produces single events and prints their number.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"weir.invalid/weir"
)

func main() {
	client, err := weir.New(weir.Config{URLs: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	for {
		var callers, milliseconds, size int
		if _, err := fmt.Scan(&callers, &milliseconds, &size); err != nil {
			return
		}
		data, counts := bytes.Repeat([]byte("x"), size), make(chan int)
		end := time.Now().Add(time.Duration(milliseconds) * time.Millisecond)
		for range callers {
			go func() {
				count := 0
				for ; time.Now().Before(end); count++ {
					if _, err := client.Produce(context.Background(), "/callers", data); err != nil {
						log.Fatal(err)
					}
				}
				counts <- count
			}()
		}
		total := 0
		for range callers {
			total += <-counts
		}
		fmt.Println(total)
	}
}
