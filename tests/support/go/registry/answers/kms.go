// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"context"
	"time"

	"github.com/siderolabs/kms-client/api/kms"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// kmsQuestion makes one call to a KMS, with the client that Talos uses.
type kmsQuestion struct {
	Address  string
	NodeUUID string
	Data     []byte
	Unseal   bool
}

func (q *kmsQuestion) answer() object {
	conn := must(grpc.NewClient(q.Address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close() //nolint:errcheck

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	client := kms.NewKMSServiceClient(conn)

	call := client.Seal
	if q.Unseal {
		call = client.Unseal
	}

	reply, err := call(ctx, &kms.Request{NodeUuid: q.NodeUUID, Data: q.Data})

	return object{"code": status.Code(err).String(), "data": reply.GetData()}
}
