// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the rules of a cluster's control plane endpoint.

import { Cluster } from "../../resources/cluster/cluster.ts";
import { withEndpoint } from "../../resources/cluster/own_endpoint.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { BALANCER, LOCKED, of, OWN_ENDPOINT, testRules, VERSIONS } from "./testing_rules.ts";

const NAME = "https://k8s.example.com:6443";
const OWN = { [SETTINGS.endpoint.key]: OWN_ENDPOINT };

function write(id: string, annotations: Readonly<Record<string, string>>, ...refused: string[]) {
  return of({
    type: Cluster,
    verb: id === "new" ? "create" : "update",
    id,
    spec: VERSIONS,
    annotations,
    refused: refused.map((key) => key.includes("/") ? `metadata.annotations["${key}"]` : key),
  });
}

testRules([
  write("new", {
    [SETTINGS.endpoint.key]: NAME,
    [SETTINGS.issuer.key]: "https://oidc.example.com/prod",
  }),
  write("new", { [SETTINGS.endpoint.key]: "https://[2001:db8::1]:6443/" }),
  write(
    "new",
    { [SETTINGS.endpoint.key]: `${NAME}/`, [SETTINGS.issuer.key]: OWN_ENDPOINT },
    SETTINGS.endpoint.key,
  ),
  write(
    "new",
    { [SETTINGS.endpoint.key]: "k8s.example.com", [SETTINGS.issuer.key]: "" },
    SETTINGS.endpoint.key,
    SETTINGS.issuer.key,
  ),
  write(
    "new",
    {
      [SETTINGS.endpoint.key]: "https://a:99999",
      [SETTINGS.formerEndpoints.key]: `${NAME},http://a`,
    },
    SETTINGS.endpoint.key,
    SETTINGS.formerEndpoints.key,
  ),
  // No token exists before the bootstrap.
  write("empty", { [SETTINGS.endpoint.key]: NAME }),
  write("locked", { ...LOCKED, [SETTINGS.endpoint.key]: NAME }, "the endpoint"),
  write(
    "balanced",
    { [SETTINGS.endpoint.key]: NAME },
    SETTINGS.issuer.key,
    SETTINGS.formerEndpoints.key,
  ),
  write("balanced", { [SETTINGS.issuer.key]: NAME }, SETTINGS.issuer.key),
  write("balanced", withEndpoint({}, BALANCER, NAME)),
  write("independent", OWN),
  // A sync of a template without the annotation.
  write("independent", {}, SETTINGS.endpoint.key),
  write("independent", withEndpoint(OWN, BALANCER, NAME)),
  write("independent", withEndpoint(OWN, BALANCER, BALANCER)),
]);
