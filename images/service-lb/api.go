package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"
)

// A client makes the three kinds of requests that this program needs. client-go would take minutes to compile.
type client struct {
	http   http.Client
	server string
}

const account = "/var/run/secrets/kubernetes.io/serviceaccount"

func newClient() (*client, error) {
	ca, err := os.ReadFile(account + "/ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		ForceAttemptHTTP2: true,
		// Without pings, a watch would not notice that its server is lost.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second},
	}
	return &client{
		http:   http.Client{Transport: transport},
		server: "https://" + net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")),
	}, nil
}

// request passes the body of a successful response to read.
func (c *client) request(limit time.Duration, method, path string, body []byte, read func(io.Reader) error) error {
	// The kubelet renews the token.
	token, err := os.ReadFile(account + "/token")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
	request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	request.Header.Set("User-Agent", "service-lb")
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return read(response.Body)
}

func (c *client) get(path string, into any) error {
	return c.request(time.Minute, http.MethodGet, path, nil, func(body io.Reader) error {
		return json.NewDecoder(body).Decode(into)
	})
}

// patchStatus fails if the Service has changed since it was read.
func (c *client) patchStatus(s service, status fields) error {
	body, err := json.Marshal(fields{"metadata": fields{"resourceVersion": s.Metadata.ResourceVersion}, "status": status})
	if err != nil {
		return err
	}
	path := fmt.Sprintf("/api/v1/namespaces/%s/services/%s/status", s.Metadata.Namespace, s.Metadata.Name)
	return c.request(time.Minute, http.MethodPatch, path, body, func(io.Reader) error { return nil })
}

// watch calls notify for each object that exists, and then for each change, for ever.
func (c *client) watch(path, fieldSelector string, notify func()) {
	query := url.Values{"watch": {"true"}, "timeoutSeconds": {"600"}, "fieldSelector": {fieldSelector}}
	for {
		err := c.request(11*time.Minute, http.MethodGet, path+"?"+query.Encode(), nil, func(body io.Reader) error {
			events := bufio.NewScanner(body)
			events.Buffer(nil, 4<<20)
			for events.Scan() {
				notify()
			}
			return events.Err()
		})
		if err != nil {
			log.Print(err)
		}
		time.Sleep(time.Second)
	}
}
