// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"github.com/siderolabs/omni/client/pkg/jointoken"
	"github.com/siderolabs/omni/client/pkg/omni/resources/infra"
	"github.com/siderolabs/omni/client/pkg/siderolink"
)

// tokenQuestion reads Text, or else the token that the other fields make.
type tokenQuestion struct {
	Text, Secret, Version string
	ExtraData             map[string]string
	Candidates            []string
}

func (q tokenQuestion) answer() object {
	if q.Text == "" {
		q.Text = must(must(jointoken.NewWithExtraData(q.Secret, q.Version, q.ExtraData)).Encode())
	}

	token, err := jointoken.Parse(q.Text)
	if err != nil {
		return object{"error": err.Error()}
	}

	validFor := []string{}

	for _, secret := range q.Candidates {
		if token.IsValid(secret) {
			validFor = append(validFor, secret)
		}
	}

	return object{"text": q.Text, "version": token.Version, "extraData": token.ExtraData, "validFor": validFor}
}

type joinQuestion struct {
	APIURL, JoinToken, TokenVersion, InfraProvider string
	EventSinkPort, LogServerPort                   int
	UseGRPCTunnel                                  bool
}

func (q joinQuestion) answer() object {
	options := []siderolink.JoinConfigOption{
		siderolink.WithMachineAPIURL(q.APIURL),
		siderolink.WithJoinToken(q.JoinToken),
		siderolink.WithEventSinkPort(q.EventSinkPort),
		siderolink.WithLogServerPort(q.LogServerPort),
		siderolink.WithGRPCTunnel(q.UseGRPCTunnel),
	}

	if q.APIURL == "" {
		options = append(options, siderolink.WithoutMachineAPIURL())
	}

	if q.InfraProvider != "" {
		options = append(options, siderolink.WithProvider(infra.NewProvider(q.InfraProvider)))
	}

	if q.TokenVersion != "" {
		options = append(options, siderolink.WithJoinTokenVersion(q.TokenVersion))
	}

	join, err := siderolink.NewJoinOptions(options...)
	if err != nil {
		return object{"error": err.Error()}
	}

	return object{"kernelArgs": join.GetKernelArgs(), "config": string(must(join.RenderJoinConfig()))}
}
