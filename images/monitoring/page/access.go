package main

import (
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
)

// queryByPost matches the endpoints of Prometheus and VictoriaLogs that take a query in the body of a POST.
var queryByPost = regexp.MustCompile(`^(` +
	`/prometheus/api/v1/(query|query_range|query_exemplars|format_query|parse_query|series|labels|read)|` +
	`/logs/select/logsql/[a-z_]+` +
	`)$`)

func isRead(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return true
	}
	return r.Method == http.MethodPost && queryByPost.MatchString(r.URL.Path)
}

// tokenOf also takes the cookie of dashboard.js, because the backends' own pages send no header. The lab's other sites
// can make a browser send that cookie, so it permits a change only from this origin.
func tokenOf(r *http.Request) string {
	if token, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); found {
		return token
	}
	cookie, err := r.Cookie("__Host-token")
	if err != nil || !isRead(r) && r.Header.Get("Sec-Fetch-Site") != "same-origin" {
		return ""
	}
	return cookie.Value
}

// guard requires a token for every change, and for reads too if the backend is private. No backend sees the token.
func (cluster api) guard(backend http.Handler, isPrivate bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusOK
		if isPrivate || !isRead(r) {
			status = cluster.authorize(r.Context(), tokenOf(r))
		}
		switch {
		case status == http.StatusOK:
			r.Header.Del("Authorization")
			r.Header.Del("Cookie")
			backend.ServeHTTP(w, r)
		case status == http.StatusBadGateway:
			http.Error(w, "the token cannot be checked: the Kubernetes API does not answer", status)
		case r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate":
			http.Redirect(w, r, "/?logs", http.StatusSeeOther)
		default:
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "this needs a current token of `andamio dashboard`, as `Authorization: Bearer TOKEN`", status)
		}
	}
}

// authorize asks the API whether the token may read the logs of all pods, as the viewer may. Every pod has a valid
// token, so that alone is not enough. It returns the status for the response.
func (cluster api) authorize(ctx context.Context, token string) int {
	if token == "" {
		return http.StatusUnauthorized
	}
	const review = `{"spec": {"resourceAttributes": {"verb": "get", "resource": "pods", "subresource": "log"}}}`
	url := cluster.url + "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(review))
	if err != nil {
		return http.StatusBadGateway
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	response, err := cluster.client.Do(request)
	if err != nil {
		return http.StatusBadGateway
	}
	defer response.Body.Close()
	var result struct{ Status struct{ Allowed bool } }
	switch {
	case response.StatusCode == http.StatusUnauthorized, response.StatusCode == http.StatusForbidden:
		return response.StatusCode
	case response.StatusCode != http.StatusCreated, json.NewDecoder(response.Body).Decode(&result) != nil:
		return http.StatusBadGateway
	case !result.Status.Allowed:
		return http.StatusForbidden
	}
	return http.StatusOK
}
