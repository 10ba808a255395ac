package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestGuard(t *testing.T) {
	// Answers as the Kubernetes API reference gives for SelfSubjectAccessReview. test/api/monitoring.e2e.ts has a real API.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.Header.Get("Authorization"); token {
		case "Bearer viewer", "Bearer pod":
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, `{"status": {"allowed": %t}}`, token == "Bearer viewer")
		case "Bearer unlucky":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	bearer := func(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }
	cookie := func(site string) http.Header {
		return http.Header{"Cookie": {"__Host-token=viewer"}, "Sec-Fetch-Site": {site}}
	}
	const silences, logs = "/alertmanager/api/v2/silences", "/logs/select/logsql/query"
	for _, c := range []struct {
		method, path string
		isPrivate    bool
		header       http.Header
		status       int
	}{
		{"GET", silences, false, nil, 200},
		{"POST", "/prometheus/api/v1/query_range", false, nil, 200},
		{"POST", logs, false, nil, 200},
		{"POST", silences, false, nil, 401},
		{"DELETE", "/alertmanager/api/v2/silence/1", false, nil, 401},
		{"POST", "/prometheus/-/reload", false, nil, 401},
		{"POST", "/logs/select/logsql/%2e%2e/%2e%2e/insert", false, nil, 401},
		{"POST", silences, false, bearer("expired"), 401},
		{"POST", silences, false, bearer("pod"), 403},
		{"POST", silences, false, bearer("unlucky"), 502},
		{"POST", silences, false, bearer("viewer"), 200},
		{"POST", silences, false, cookie("same-origin"), 200},
		{"POST", silences, false, cookie("same-site"), 401},
		{"GET", logs, true, nil, 401},
		{"POST", logs, true, nil, 401},
		{"GET", logs, true, cookie("none"), 200},
		{"GET", "/logs/select/vmui/", true, http.Header{"Sec-Fetch-Mode": {"navigate"}}, 303},
	} {
		isReached := false
		backend := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			isReached = true
			if tokenOf(r) != "" {
				t.Errorf("%+v: the backend got the token", c)
			}
		})
		request := httptest.NewRequest(c.method, c.path, nil)
		request.Header = c.header.Clone()
		response := httptest.NewRecorder()
		api{server.URL, server.Client()}.guard(backend, c.isPrivate)(response, request)
		if response.Code != c.status || isReached != (c.status == 200) {
			t.Errorf("%+v: status %d, backend reached: %t", c, response.Code, isReached)
		}
	}
}
