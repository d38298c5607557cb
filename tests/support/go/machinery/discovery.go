// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"context"
	"crypto/aes"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"os"
	"time"

	"github.com/siderolabs/discovery-api/api/v1alpha1/client/pb"
	"github.com/siderolabs/discovery-client/pkg/client"
	"go.uber.org/zap"
)

// DiscoveryNode describes the node that "machinery discovery JSON" runs.
type DiscoveryNode struct {
	Endpoint  string `json:"endpoint"`
	ClusterID string `json:"clusterId"`
	Secret    string `json:"secret"`
	ID        string `json:"id"`
	TTLMs     int    `json:"ttlMs"`
	// Ports are those of the node's own endpoints.
	Ports []uint32 `json:"ports"`
	// SeenPorts are those of the endpoints that the node reports for other nodes, by their IDs.
	SeenPorts map[string][]uint32 `json:"seenPorts"`
}

// DiscoveryView is printed after each message of the watch.
type DiscoveryView struct {
	PublicIP string `json:"publicIp"`
	// Peers has the ports of each peer's endpoints, by host name.
	Peers map[string][]uint32 `json:"peers"`
}

// discover runs the client that Talos uses until it is killed. It deletes its own entry when
// standard input ends.
func discover(description string) error {
	var node DiscoveryNode

	if err := json.Unmarshal([]byte(description), &node); err != nil {
		return err
	}

	discovery, err := newDiscoveryClient(node)
	if err != nil {
		return err
	}

	changes := make(chan struct{}, 1)
	ended := make(chan error)

	go func() { ended <- discovery.Run(context.Background(), zap.NewNop(), changes) }()

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)

		discovery.DeleteLocalAffiliate()
	}()

	for {
		select {
		case err = <-ended:
			return err
		case <-changes:
			if err = json.NewEncoder(os.Stdout).Encode(viewOf(discovery)); err != nil {
				return err
			}
		}
	}
}

func newDiscoveryClient(node DiscoveryNode) (*client.Client, error) {
	key, err := base64.StdEncoding.DecodeString(node.Secret)
	if err != nil {
		return nil, err
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}

	discovery, err := client.NewClient(client.Options{
		Cipher:      block,
		Endpoint:    node.Endpoint,
		ClusterID:   node.ClusterID,
		AffiliateID: node.ID,
		TTL:         time.Duration(node.TTLMs) * time.Millisecond,
		Insecure:    true,
	})
	if err != nil {
		return nil, err
	}

	var seen []client.Endpoint

	for id, ports := range node.SeenPorts {
		seen = append(seen, client.Endpoint{AffiliateID: id, Endpoints: endpointsOf(ports)})
	}

	return discovery, discovery.SetLocalData(&client.Affiliate{
		Affiliate: &pb.Affiliate{NodeId: node.ID, Hostname: node.ID},
		Endpoints: endpointsOf(node.Ports),
	}, seen)
}

func endpointsOf(ports []uint32) (endpoints []*pb.Endpoint) {
	for _, port := range ports {
		endpoints = append(endpoints, &pb.Endpoint{Ip: []byte{192, 0, 2, 1}, Port: port})
	}

	return endpoints
}

func viewOf(discovery *client.Client) DiscoveryView {
	view := DiscoveryView{
		PublicIP: net.IP(discovery.GetPublicIP()).String(),
		Peers:    map[string][]uint32{},
	}

	for _, peer := range discovery.GetAffiliates() {
		ports := []uint32{}

		for _, endpoint := range peer.Endpoints {
			ports = append(ports, endpoint.Port)
		}

		view.Peers[peer.Affiliate.Hostname] = ports
	}

	return view
}
