// Toolbox has what the lab's checks do inside pods.
//
//	toolbox serve [FOLDER]     answers on port 8080 with the pod's name; /?work=20ms computes for that long first;
//	                           /files/ has the folder; /peer answers with the client's address;
//	                           after /hang the program runs on, and its port is closed
//	toolbox get URL...         prints the answers, each from a connection of its own
//	toolbox lookup NAME...     prints for each one its addresses, or why it has none; exits with 0
//	toolbox load URL 100ms     sends one request after the other, with this pause, until it is ended
//	toolbox dial HOST:PORT...  prints for each one whether it can be reached; exits with 0
//	toolbox write FILE TEXT    toolbox read FILE    toolbox remove FILE
//	toolbox raise FILE NUMBER  writes the number, unless the file has a larger one
package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "toolbox:", err)
		os.Exit(1)
	}
}

func run(words []string) error {
	command, rest := "", []string(nil)
	if len(words) > 0 {
		command, rest = words[0], words[1:]
	}
	switch {
	case command == "serve" && len(rest) <= 1:
		return serve(rest...)
	case command == "get" && len(rest) > 0:
		for _, url := range rest {
			if err := get(url); err != nil {
				return err
			}
		}
		return nil
	case command == "lookup" && len(rest) > 0:
		lookup(rest)
		return nil
	case command == "load" && len(rest) == 2:
		pause, err := time.ParseDuration(rest[1])
		if err != nil {
			return err
		}
		return load(rest[0], pause)
	case command == "dial" && len(rest) > 0:
		dial(rest)
		return nil
	case command == "write" && len(rest) == 2:
		return os.WriteFile(rest[0], []byte(rest[1]), 0o640)
	case command == "read" && len(rest) == 1:
		text, err := os.ReadFile(rest[0])
		fmt.Print(string(text))
		return err
	case command == "remove" && len(rest) == 1:
		return os.Remove(rest[0])
	case command == "raise" && len(rest) == 2:
		return raise(rest[0], rest[1])
	}
	return fmt.Errorf("unknown command %q; there are serve, get, lookup, load, dial, write, read, remove and raise", words)
}

func serve(folders ...string) error {
	listener, err := net.Listen("tcp", ":8080")
	if err != nil {
		return err
	}
	http.HandleFunc("/", answer)
	http.HandleFunc("/peer", func(w http.ResponseWriter, r *http.Request) {
		address, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprintln(w, address)
	})
	http.HandleFunc("/hang", func(http.ResponseWriter, *http.Request) {
		fmt.Fprintln(os.Stderr, "hangs: port 8080 is closed")
		listener.Close()
	})
	for _, folder := range folders {
		http.Handle("/files/", http.StripPrefix("/files/", http.FileServer(http.Dir(folder))))
	}
	fmt.Println("serves on port 8080")
	if err := http.Serve(listener, nil); !errors.Is(err, net.ErrClosed) {
		return err
	}
	time.Sleep(math.MaxInt64)
	return nil
}

func answer(w http.ResponseWriter, r *http.Request) {
	if text := r.FormValue("work"); text != "" {
		duration, err := time.ParseDuration(text)
		if err != nil || duration > time.Second {
			fmt.Fprintf(os.Stderr, "refuses work=%q\n", text)
			http.Error(w, "work is a duration of at most 1s", http.StatusBadRequest)
			return
		}
		for end := time.Now().Add(duration); time.Now().Before(end); {
		}
	}
	name, _ := os.Hostname()
	fmt.Fprintln(w, name)
}

// client opens a connection for each request, so that a Service spreads them over its pods.
var client = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func get(url string) error {
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(os.Stdout, response.Body); err != nil || response.StatusCode < 400 {
		return err
	}
	return errors.New(response.Status)
}

func lookup(names []string) {
	for _, name := range names {
		if addresses, err := net.LookupHost(name); err != nil {
			fmt.Println(name, err)
		} else {
			fmt.Println(name, strings.Join(addresses, " "))
		}
	}
}

func load(url string, pause time.Duration) error {
	for {
		if response, err := client.Get(url); err != nil {
			fmt.Fprintln(os.Stderr, err)
		} else {
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
		time.Sleep(pause)
	}
}

// dial asks all at once: a packet that a policy drops is only noticed by its missing answer.
func dial(addresses []string) {
	results := make([]string, len(addresses))
	var all sync.WaitGroup
	for index, address := range addresses {
		all.Go(func() {
			connection, err := net.DialTimeout("tcp", address, 4*time.Second)
			if err != nil {
				results[index] = "no " + address + ": " + err.Error()
				return
			}
			connection.Close()
			results[index] = "yes " + address
		})
	}
	all.Wait()
	for _, result := range results {
		fmt.Println(result)
	}
}

// raise leaves a setting of the kernel that is higher already.
func raise(file, text string) error {
	wanted, err := strconv.Atoi(text)
	if err != nil {
		return err
	}
	found, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if now, err := strconv.Atoi(strings.TrimSpace(string(found))); err != nil || now >= wanted {
		return err
	}
	return os.WriteFile(file, []byte(text), 0)
}
