// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the credentials and addresses with which an adoption calls the nodes. @module */

import { X509Certificate } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { issueTalosClientCertificate } from "../../../talos/config/secrets/certificates.ts";
import { caKindOf } from "../../../talos/config/secrets/pki.ts";
import { parseTalosconfig } from "../../../talos/config/secrets/talosconfig.ts";
import { type NodeRoute, parseNodeAddress } from "../../../talos/direct.ts";
import { readDecrypted } from "../../sops.ts";
import { usageError } from "../../usage.ts";
import type { KubernetesAccess } from "./kubernetes_client.ts";
import { readList } from "../usage.ts";
import { type NodeReadOptions } from "../../../talos/node_facts.ts";

/** The options that lead to the nodes. */
export interface AccessOptions {
  readonly talosconfig?: string;
  readonly talosContext?: string;
  readonly fromControlplaneConfig?: string;
  readonly nodes?: readonly string[];
  /** Also accepts a talosconfig that cannot read machine configurations. */
  readonly allowsAnyRole?: boolean;
}

/** The credentials of a cluster, and the known addresses. */
export interface ClusterAccess extends Pick<NodeRoute, "credentials"> {
  /** Control planes that forward calls to nodes which are not directly reachable. */
  readonly endpoints: readonly string[];
  /** The nodes of the talosconfig, which are often not all. */
  readonly knownNodes: readonly string[];
  /** The nodes of the command line. */
  readonly nodes: readonly string[];
  readonly reading?: NodeReadOptions;
  /** Lists the Nodes in place of the API server of a control plane. */
  readonly kubeconfig?: KubernetesAccess | undefined;
}

const HOUR_MS = 3_600_000;

/** Reads the access from a talosconfig or from a control plane's configuration. */
export async function readAccess(options: AccessOptions, nowMs: number): Promise<ClusterAccess> {
  const { talosconfig, fromControlplaneConfig } = options;
  const nodes = [...new Set(readList(options.nodes))];
  nodes.forEach(parseNodeAddress);
  if (talosconfig !== undefined) {
    return { ...await fromTalosconfig(talosconfig, options, nowMs), nodes };
  }
  if (fromControlplaneConfig === undefined) {
    throw usageError(
      "Pass the cluster's credentials with --talosconfig or --from-controlplane-config",
    );
  }
  if (nodes.length === 0) throw usageError("--from-controlplane-config needs --nodes");
  const { crt, key } =
    configFacts(parseDocuments(await readDecrypted(fromControlplaneConfig))).osCa ?? {};
  if (crt === undefined || key === undefined) {
    throw unusable(fromControlplaneConfig, "it has no machine.ca.key, as only a control plane has");
  }
  // The certificate is backdated, because the clocks of the nodes may be behind.
  const validity = { nowMs: nowMs - HOUR_MS, lifetimeMs: 25 * HOUR_MS };
  const client = await issueTalosClientCertificate({ crt, key }, {
    roles: ["os:admin"],
    ...validity,
  });
  return { credentials: { ca: crt, ...client }, endpoints: [], knownNodes: [], nodes };
}

function unusable(file: string, reason: string): CodedError {
  return new CodedError("invalidArgument", `Cannot use "${file}": ${reason}`);
}

async function fromTalosconfig(file: string, options: AccessOptions, nowMs: number) {
  const { context, contexts } = parseTalosconfig(await readDecrypted(file));
  const name = options.talosContext ?? context;
  const { ca, client, endpoints = [], nodes = [] } = contexts.get(name) ?? {};
  if (!contexts.has(name)) {
    throw unusable(
      file,
      `it has no context "${name}"; its contexts: ${[...contexts.keys()].join(", ") || "none"}`,
    );
  }
  if (ca !== undefined) caKindOf(ca, `the Talos CA in "${file}"`);
  const problem = ca === undefined || client === undefined
    ? "has no client certificate, as in a talosconfig that a management server issued"
    : problemOf(client.crt, options, nowMs);
  if (ca !== undefined && client !== undefined && problem === undefined) {
    return { credentials: { ca, ...client }, endpoints, knownNodes: nodes };
  }
  const advice = options.allowsAnyRole
    ? 'use another talosconfig, which "talosctl gen config --with-secrets" can issue'
    : "use another talosconfig, or --from-controlplane-config";
  throw unusable(file, `context "${name}" ${problem}; ${advice}`);
}

/** The Talos roles in a client certificate. */
export function talosRolesOf(certificate: X509Certificate): string[] {
  return certificate.subject?.match(/os:[\w:]+/g) ?? [];
}

function problemOf(
  crt: string,
  { allowsAnyRole }: AccessOptions,
  nowMs: number,
): string | undefined {
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(crt);
  } catch {
    return "has a damaged client certificate";
  }
  const endMs = Date.parse(certificate.validTo);
  if (endMs <= nowMs) return `has a certificate that expired on ${new Date(endMs).toISOString()}`;
  const roles = talosRolesOf(certificate);
  if (allowsAnyRole || roles.includes("os:admin")) return undefined;
  return `needs the role os:admin to read machine configurations, but has ${
    roles.join(", ") || "no role"
  }`;
}
