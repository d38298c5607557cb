// SPDX-License-Identifier: AGPL-3.0-or-later

// A SAML identity provider on loopback, built on crewjam/saml. It prints its URL, and exits when
// standard input closes.
//
// GET /sso answers an AuthnRequest with the form fields as JSON. Further query parameters describe
// the user (email, id, group) and a variant of the response (variant).
package main

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/crewjam/saml"
	dsig "github.com/russellhaering/goxmldsig"
)

const elsewhere = "https://other.example.org/saml/acs"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newKey() (*rsa.PrivateKey, *x509.Certificate) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return key, must(x509.ParseCertificate(der))
}

// serviceProviders reads the metadata of a service provider from its entity ID.
type serviceProviders struct{}

func (serviceProviders) GetServiceProvider(_ *http.Request, id string) (*saml.EntityDescriptor, error) {
	reply, err := http.Get(id)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	metadata := &saml.EntityDescriptor{}
	return metadata, xml.NewDecoder(reply.Body).Decode(metadata)
}

func check(err error) { must(0, err) }

func removeSignatures(request *saml.IdpAuthnRequest, ofResponse, ofAssertion bool) {
	if ofResponse {
		request.ResponseEl.RemoveChild(request.ResponseEl.SelectElement("Signature"))
	}
	if ofAssertion {
		request.AssertionEl.RemoveChild(request.AssertionEl.SelectElement("Signature"))
	}
}

func respond(idp saml.IdentityProvider, r *http.Request) saml.IdpAuthnRequestForm {
	query := r.URL.Query()
	variant := query.Get("variant")
	request := must(saml.NewIdpAuthnRequest(&idp, r))
	check(request.Validate())
	if request.Request.RequestedAuthnContext != nil {
		panic("this provider offers no authentication context")
	}
	session := &saml.Session{CreateTime: time.Now(), UserEmail: query.Get("email"), NameID: rand.Text()}
	if id := query.Get("id"); id != "" {
		session.NameID, session.NameIDFormat = id, string(saml.PersistentNameIDFormat)
	}
	// One attribute for each group, as Keycloak sends them.
	for _, group := range query["group"] {
		values := []saml.AttributeValue{{Type: "xs:string", Value: group}}
		session.CustomAttributes = append(session.CustomAttributes, saml.Attribute{Name: "memberOf", Values: values})
	}
	// What Entra ID sends in place of too many groups.
	if variant == "group overage" {
		values := []saml.AttributeValue{{Type: "xs:string", Value: elsewhere}}
		session.CustomAttributes = []saml.Attribute{{Name: "http://schemas.microsoft.com/claims/groups.link", Values: values}}
	}
	check(saml.DefaultAssertionMaker{}.MakeAssertion(request, session))
	assertion := request.Assertion
	switch variant {
	case "other recipient":
		assertion.Subject.SubjectConfirmations[0].SubjectConfirmationData.Recipient = elsewhere
	case "other destination":
		request.ACSEndpoint.Location = elsewhere
	case "other audience":
		assertion.Conditions.AudienceRestrictions[0].Audience.Value = elsewhere
	case "other issuer":
		assertion.Issuer.Value = elsewhere
	case "expired":
		assertion.Conditions.NotOnOrAfter = time.Now().Add(-time.Hour)
	}
	check(request.MakeAssertionEl())
	if variant == "signed response" {
		removeSignatures(request, false, true)
	}
	check(request.MakeResponse())
	removeSignatures(request, variant == "signed assertion" || variant == "unsigned", variant == "unsigned")
	return must(request.PostBinding())
}

func main() {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	base := "http://" + listener.Addr().String()
	key, certificate := newKey()
	nextKey, nextCertificate := newKey()
	idp := saml.IdentityProvider{
		Key:                     key,
		Certificate:             certificate,
		ExtraCertificates:       []*x509.Certificate{nextCertificate},
		SignatureMethod:         dsig.RSASHA256SignatureMethod,
		MetadataURL:             *must(url.Parse(base + "/metadata")),
		SSOURL:                  *must(url.Parse(base + "/sso")),
		ServiceProviderProvider: serviceProviders{},
	}
	http.HandleFunc("/metadata", idp.ServeMetadata)
	http.HandleFunc("/sso", func(w http.ResponseWriter, r *http.Request) {
		signer := idp
		switch r.URL.Query().Get("variant") {
		case "next key":
			signer.Key, signer.Certificate = nextKey, nextCertificate
		case "unknown key":
			signer.Key, signer.Certificate = newKey()
		}
		form := respond(signer, r)
		check(json.NewEncoder(w).Encode(map[string]string{"SAMLResponse": form.SAMLResponse, "RelayState": form.RelayState}))
	})
	go func() { check(http.Serve(listener, nil)) }()
	fmt.Println(base)
	must(io.Copy(io.Discard, os.Stdin))
}
