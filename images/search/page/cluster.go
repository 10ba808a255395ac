package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// section of the manual, as OpenSearch stores it.
type section struct {
	Page  string `json:"page"`
	Title string `json:"title"`
	Text  string `json:"text"`
}

type cluster struct {
	address string
	client  *http.Client
}

const index = "manual"

// Private characters around found words, because the text may contain any HTML.
const markStart, markEnd = "\ue000", "\ue001"

// keep stores the manual, unless the cluster has this version of it.
func (c cluster) keep(manual []section) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	for number, one := range manual {
		_ = encoder.Encode(map[string]any{"index": map[string]any{"_id": fmt.Sprint(number)}})
		_ = encoder.Encode(one)
	}
	version := fmt.Sprintf("%x", sha256.Sum256(lines.Bytes()))
	if current, err := c.version(); err != nil || current == version {
		return err
	}
	if err := c.ask("DELETE", index+"?ignore_unavailable=true", nil, nil); err != nil {
		return err
	}
	// Words are found in all their forms: `installed` by `install`.
	field := map[string]any{"type": "text", "analyzer": "english", "copy_to": "all"}
	if err := c.ask("PUT", index, map[string]any{
		// A second copy of each part if there are two data nodes.
		"settings": map[string]any{"number_of_shards": 2, "auto_expand_replicas": "0-1"},
		"mappings": map[string]any{"properties": map[string]any{
			"page": field, "title": field, "text": field,
			"all": map[string]any{"type": "text", "analyzer": "english"},
		}},
	}, nil); err != nil {
		return err
	}
	var stored struct{ Errors bool }
	if err := c.ask("POST", index+"/_bulk?refresh=true", lines.Bytes(), &stored); err != nil {
		return err
	}
	if stored.Errors {
		return errors.New("OpenSearch has refused a part of the manual")
	}
	// Last, so that a half-stored manual has no version.
	return c.ask("PUT", index+"/_mapping", map[string]any{"_meta": map[string]any{"version": version}}, nil)
}

// version of the stored manual; empty if there is none.
func (c cluster) version() (string, error) {
	var indices map[string]struct {
		Mappings struct {
			Meta struct{ Version string } `json:"_meta"`
		}
	}
	err := c.ask("GET", index+"/_mapping?ignore_unavailable=true", nil, &indices)
	return indices[index].Mappings.Meta.Version, err
}

type found struct {
	Took int
	Hits struct {
		Total struct{ Value int }
		Hits  []struct {
			Source    section `json:"_source"`
			Highlight struct{ Title, Text []string }
		}
	}
}

// search finds sections with the words in any form: with both of two, or with most of many. Long words may have a typing
// error.
func (c cluster) search(words string) (*found, error) {
	var answer found
	err := c.ask("POST", index+"/_search", map[string]any{
		"size": 20,
		"query": map[string]any{"bool": map[string]any{
			"must": map[string]any{"match": map[string]any{"all": map[string]any{
				"query": words, "minimum_should_match": "2<70%", "fuzziness": "AUTO:5,9", "prefix_length": 1,
			}}},
			// Such sections come first.
			"should": []any{
				map[string]any{"match": map[string]any{"title": map[string]any{"query": words, "boost": 3}}},
				map[string]any{"match_phrase": map[string]any{"text": map[string]any{"query": words, "slop": 5}}},
			},
		}},
		"highlight": map[string]any{
			"pre_tags": []string{markStart}, "post_tags": []string{markEnd}, "require_field_match": false,
			"fields": map[string]any{
				"title": map[string]any{"number_of_fragments": 0},
				"text":  map[string]any{"number_of_fragments": 2, "fragment_size": 200, "no_match_size": 200},
			},
		},
	}, &answer)
	return &answer, err
}

// node is a member of the cluster, as the page shows it.
type node struct {
	Name   string
	Leads  bool
	Shards []string
}

// kind of nodes: those whose names differ only in their number.
type kind struct {
	Name  string
	Nodes []node
}

func (c cluster) nodes() ([]kind, error) {
	var members []struct {
		Name  string
		Leads string `json:"cluster_manager"`
	}
	if err := c.ask("GET", "_cat/nodes?format=json&h=name,cluster_manager&s=name", nil, &members); err != nil {
		return nil, err
	}
	var shards []struct{ Node, Shard, Docs string }
	if err := c.ask("GET", "_cat/shards/"+index+"?format=json&h=node,shard,docs&s=shard", nil, &shards); err != nil {
		return nil, err
	}
	var kinds []kind
	for _, member := range members {
		name, _, _ := strings.Cut(member.Name, "-")
		if len(kinds) == 0 || kinds[len(kinds)-1].Name != name {
			kinds = append(kinds, kind{Name: name})
		}
		one := node{Name: member.Name, Leads: member.Leads == "*"}
		for _, shard := range shards {
			if shard.Node == member.Name {
				one.Shards = append(one.Shards, fmt.Sprintf("part %s, %s sections", shard.Shard, shard.Docs))
			}
		}
		kinds[len(kinds)-1].Nodes = append(kinds[len(kinds)-1].Nodes, one)
	}
	return kinds, nil
}

// ask sends a request, with bytes as they are and everything else as JSON, and decodes the answer.
func (c cluster) ask(method, path string, body, answer any) error {
	lines, isLines := body.([]byte)
	if !isLines && body != nil {
		lines, _ = json.Marshal(body)
	}
	request, err := http.NewRequest(method, c.address+"/"+path, bytes.NewReader(lines))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode >= 300 {
		// A Service picks its backend once per connection, so a retry needs a new one.
		c.client.CloseIdleConnections()
		return fmt.Errorf("%s %s: %s %.300s", method, path, response.Status, text)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(text, answer)
}
