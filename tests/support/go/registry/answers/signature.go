// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"strings"
	"time"

	pgpcrypto "github.com/ProtonMail/gopenpgp/v3/crypto"
	"github.com/siderolabs/go-api-signature/pkg/message"
	"github.com/siderolabs/go-api-signature/pkg/pgp"
	"github.com/siderolabs/go-api-signature/pkg/plain"
	"github.com/siderolabs/go-api-signature/pkg/serviceaccount"
	"google.golang.org/grpc/metadata"
)

type keyQuestion struct {
	Name, Identity string
	Hours          int
	IsPlain        bool
}

// make returns a new key and what there is to say about it.
func (q keyQuestion) make() (message.Signer, object) {
	if q.IsPlain {
		key := browserKey{must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))}
		block := pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(&key.PublicKey))}

		return key, object{"id": key.Fingerprint(), "text": string(pem.EncodeToMemory(&block))}
	}

	key := must(pgp.GenerateKey(q.Name, "linux/amd64", q.Identity, time.Duration(q.Hours)*time.Hour))
	text := must(key.ArmorPublic())

	return key, object{
		"id":          key.Fingerprint(),
		"text":        text,
		"createdMs":   must(pgpcrypto.NewKeyFromArmored(text)).GetEntity().PrimaryKey.CreationTime.UnixMilli(),
		"serviceKey":  must(serviceaccount.Encode(q.Name, key)),
		"fitsUser":    key.Validate() == nil,
		"fitsService": key.Validate(pgp.WithMaxAllowedLifetime(87600*time.Hour), pgp.WithValidEmailAsName(false)) == nil,
	}
}

func (q keyQuestion) answer() object {
	_, answer := q.make()

	return answer
}

// browserKey signs as WebCrypto does; the module only verifies such signatures.
type browserKey struct{ *ecdsa.PrivateKey }

func (k browserKey) Fingerprint() string { return must(plain.NewEcdsaKey(&k.PublicKey)).ID() }

func (k browserKey) Sign(data []byte) ([]byte, error) {
	hash := sha256.Sum256(data)
	r, s, err := ecdsa.Sign(rand.Reader, k.PrivateKey, hash[:])
	check(err)

	signature := append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)

	return signature, must(plain.NewEcdsaKey(&k.PublicKey)).Verify(data, signature)
}

type callQuestion struct {
	Key     keyQuestion
	Path    string
	Headers map[string][]string
}

func (q callQuestion) answer() object {
	signer, answer := q.Key.make()
	call := message.NewGRPC(metadata.Join(q.Headers), q.Path)
	check(call.Sign(q.Key.Identity, signer))
	answer["headers"] = onTheWire(call.Metadata)

	return answer
}

type requestQuestion struct {
	Key                keyQuestion
	Method, Path, Body string
}

func (q requestQuestion) answer() object {
	signer, answer := q.Key.make()
	request := httptest.NewRequest(q.Method, q.Path, strings.NewReader(q.Body))
	check(must(message.NewHTTP(request)).Sign(q.Key.Identity, signer))
	answer["headers"] = onTheWire(request.Header)

	return answer
}

func onTheWire(headers map[string][]string) object {
	sent := object{}

	for name, values := range headers {
		sent[strings.ToLower(name)] = values
	}

	return sent
}
