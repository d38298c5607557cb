// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos derives the service account issuer and a name in kube-apiserver's certificate from the
 * control plane endpoint. These patches keep both when the endpoint changes.
 *
 * @module
 */

import { joinDocuments, PATCH_LAYOUT, writeYaml } from "../../../lib/lang/yaml/write.ts";
import { type Contract, since } from "../contract.ts";
import { hostOf } from "./input.ts";
import { defaultLayout, type Layout } from "./layout.ts";

/** The patch for a control plane; none if the endpoint is the issuer and has never changed. */
export function endpointPatches(
  { endpoint, issuer, formerEndpoints }: {
    readonly endpoint: string;
    readonly issuer: string;
    readonly formerEndpoints: readonly string[];
  },
  contract: Contract,
  layout: Layout = defaultLayout(contract),
): string[] {
  const hosts = [...new Set(formerEndpoints.map(hostOf))].filter((host) =>
    host !== hostOf(endpoint)
  );
  const names = hosts.length === 0 ? undefined : hosts;
  const isOwnIssuer = issuer !== endpoint;
  if (names === undefined && !isOwnIssuer) return [];
  const apiVersion = "v1alpha1";
  const extraArgs = { "api-audiences": issuer, "service-account-issuer": issuer };
  const hasDocument = layout.includes("KubeServiceAccountConfig");
  const flags = isOwnIssuer && !hasDocument ? extraArgs : undefined;
  const documents = since(contract, 14)
    ? [
      // The audience defaults to the issuer.
      ...(isOwnIssuer && hasDocument
        ? [{ apiVersion, kind: "KubeServiceAccountConfig", issuer: { issuerURL: issuer } }]
        : []),
      ...(names || flags
        ? [{ apiVersion, kind: "KubeAPIServerConfig", extraArgs: flags, certExtraSANs: names }]
        : []),
    ]
    : [{
      cluster: { apiServer: { extraArgs: isOwnIssuer ? extraArgs : undefined, certSANs: names } },
    }];
  return [joinDocuments(documents.map((document) => writeYaml(document, PATCH_LAYOUT)))];
}
