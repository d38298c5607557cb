// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets one provider or cluster use the join URL without TLS, if its machines cannot trust the join
 * port's certificate. The host and the port stay the same, so no other machine is affected.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_JOIN_TRANSPORT } from "../labels.ts";

/** The values of the annotation. */
export const JOIN_TRANSPORTS = ["tls", "plaintext"] as const;

export type JoinTransport = typeof JOIN_TRANSPORTS[number];

/** What anyone on the network can read if a provider has selected `plaintext`. */
export const PROVIDER_EXPOSURE: string =
  "New machines send the provider's join token and their node token unencrypted until they are " +
  "configured. Whoever reads these can join in the place of a requested machine, and get the " +
  "secrets of its cluster.";

/** What anyone on the network can read if a cluster has selected `plaintext`. */
export const CLUSTER_EXPOSURE: string =
  "Each machine sends its node token unencrypted at every boot. Whoever reads it can pose as " +
  "the machine, and get its disk keys and the secrets of its cluster.";

/** The choice of a Cluster or an InfraProvider; absent if it has made none. */
export function joinTransportOf(
  resource: { readonly metadata: Pick<Metadata, "annotations"> } | undefined,
): JoinTransport | undefined {
  const text = resource?.metadata.annotations[ANNOTATION_JOIN_TRANSPORT];
  return JOIN_TRANSPORTS.find((transport) => transport === text);
}

/** Whether a resource has selected `plaintext`. */
export function joinsInPlaintext(resource: Parameters<typeof joinTransportOf>[0]): boolean {
  return joinTransportOf(resource) === "plaintext";
}

/** The same join URL without TLS. */
export function withoutTls(url: string): string {
  return url.replace(/^https:/, "grpc:");
}

/** The server's kernel arguments for the images of a cluster. */
export function joinArgumentsFor(
  args: readonly string[],
  transport: JoinTransport | undefined,
): readonly string[] {
  if (transport !== "plaintext") return args;
  return args.map((arg) => arg.replace(/(?<=^siderolink\.api=).*/, withoutTls));
}
