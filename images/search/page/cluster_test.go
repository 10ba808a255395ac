package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

var oneSection = []section{{Page: "README", Title: "Volumes", Text: "Data outlives a pod."}}

// serve records the requests to a server that answers each with this status and body.
func serve(t *testing.T, status int, body string) (cluster, *[]*http.Request) {
	var requests []*http.Request
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return cluster{server.URL, server.Client()}, &requests
}

func listMethods(requests []*http.Request) []string {
	var methods []string
	for _, request := range requests {
		methods = append(methods, request.Method)
	}
	return methods
}

func TestStoresAMissingManual(t *testing.T) {
	// OpenSearch 3.5 answers so to GET manual/_mapping?ignore_unavailable=true without the index.
	store, requests := serve(t, http.StatusOK, "{}")
	if err := store.keep(oneSection); err != nil {
		t.Fatal(err)
	}
	if got := listMethods(*requests); !slices.Equal(got, []string{"GET", "DELETE", "PUT", "POST", "PUT"}) {
		t.Errorf("requests: %v", got)
	}
}

func TestKeepsTheIndexIfItsVersionCannotBeRead(t *testing.T) {
	store, requests := serve(t, http.StatusServiceUnavailable, "")
	if store.keep(oneSection) == nil {
		t.Error("no error")
	}
	if got := listMethods(*requests); !slices.Equal(got, []string{"GET"}) {
		t.Errorf("requests: %v", got)
	}
}

func TestReconnectsAfterAnErrorStatus(t *testing.T) {
	store, requests := serve(t, http.StatusNotFound, "")
	_ = store.keep(oneSection)
	_ = store.keep(oneSection)
	if first, second := (*requests)[0], (*requests)[1]; first.RemoteAddr == second.RemoteAddr {
		t.Errorf("both requests came from %s", first.RemoteAddr)
	}
}
