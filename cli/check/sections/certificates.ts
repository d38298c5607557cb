// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports expiring certificates, with the limits of `doctor`. @module */

import { X509Certificate } from "node:crypto";
import { type LiveCluster, type LiveNode, NODE_ANSWER_MS } from "../live_cluster.ts";
import { type CheckLine, lineOfReason, notChecked, orPassed } from "../report.ts";
import { type KubernetesAccess } from "../../ctl/adoption/kubernetes_client.ts";
import { mapNodes } from "../../ctl/map_nodes.ts";
import {
  type Expiry,
  expiryFindings,
  isExpiryUrgent,
} from "../../../controllers/fleet/alerts/server.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";

/** The certificates in the user's own files. */
interface ClientFiles {
  readonly ca: string;
  readonly crt: string;
  readonly kubeconfig: KubernetesAccess | undefined;
}

interface Certificate extends Pick<Expiry, "kind" | "name"> {
  readonly pem: string | undefined;
  /** Selects the remedy. */
  readonly when: string;
  /** Why it was not read. */
  readonly error?: string;
}

function leaf(name: string, pem: string | undefined, when: string): Certificate {
  return { kind: "tls_certificate", name, pem, when };
}

function authority(
  name: string,
  pem: string | undefined,
  when = "renewable",
): Certificate {
  return { kind: "cluster_ca", name: `the ${name} CA`, pem, when };
}

/** The handshake sends no credentials, and must also succeed with an expired certificate. */
async function readServingCertificate({ name, address, config }: LiveNode): Promise<Certificate> {
  const port = configFacts(parseDocuments(config)).apiServerPort;
  const certificate = leaf(
    `the API server's certificate on ${name}`,
    undefined,
    "api_server",
  );
  try {
    const socket = await dialTcp({
      hostname: parseNodeAddress(address).host,
      port,
      signal: AbortSignal.timeout(NODE_ANSWER_MS),
    });
    const stream = await wrapTlsClient(socket, {
      insecure: true,
      alpn: ["http/1.1"],
    });
    const pem = stream.peerCertificate?.toString();
    stream.close();
    return { ...certificate, pem };
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return { ...certificate, error: formatError(error) };
  }
}

function expiryOf(pem = ""): number {
  try {
    return Date.parse(new X509Certificate(pem).validTo);
  } catch {
    return NaN;
  }
}

function listAuthorities(config: string): Certificate[] {
  const { kubernetesCa, etcdCa, aggregatorCa } = configFacts(parseDocuments(config));
  return [
    authority("Kubernetes", kubernetesCa?.crt),
    authority("etcd", etcdCa?.crt, "cluster_ca"),
    authority("aggregator", aggregatorCa?.crt, "cluster_ca"),
  ];
}

export async function reportCertificates(
  { controlPlanes }: LiveCluster,
  { ca, crt, kubeconfig }: ClientFiles,
  nowMs: number,
): Promise<CheckLine[]> {
  const config = controlPlanes[0]?.config;
  const all = [
    leaf("the talosconfig's certificate", crt, "talosconfig"),
    ...kubeconfig?.tls.cert
      ? [
        leaf(
          "the kubeconfig's certificate",
          kubeconfig.tls.cert,
          "kubeconfig",
        ),
      ]
      : [],
    authority("Talos", ca),
    ...config ? listAuthorities(config) : [],
    ...await mapNodes(controlPlanes, readServingCertificate),
  ].map((each) => ({ ...each, cluster: "", expiresMs: expiryOf(each.pem) }));
  const { read = [], unread = [] } = Object.groupBy(
    all,
    ({ expiresMs }) => Number.isNaN(expiresMs) ? "unread" : "read",
  );
  const expiring = read.flatMap((each) =>
    expiryFindings([each], nowMs).map(({ message }) =>
      lineOfReason(
        isExpiryUrgent(each, nowMs) ? "serious" : "warning",
        DoctorReason.CredentialExpiring(`${each.name} ${message}`),
        each.when,
      )
    )
  );
  const first = read.reduce((a, b) => b.expiresMs < a.expiresMs ? b : a);
  const day = new Date(first.expiresMs).toISOString().slice(0, 10);
  return [
    ...orPassed(expiring, `of ${read.length} certificates, ${first.name} expires first, on ${day}`),
    ...unread.map(({ name, error }) => notChecked(name, error ?? "it is missing or damaged")),
    ...config
      ? []
      : [notChecked("the CAs of Kubernetes and etcd", "no control plane's configuration was read")],
  ];
}
