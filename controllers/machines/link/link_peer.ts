// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps one WireGuard peer on the tunnel device for every Link.
 *
 * The device starts empty, so all peers are added again at each server start.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { PeerConfig, PeerTable } from "../../../link/peers.ts";
import { hasRevokedKey, Link, LinkStatus } from "../../../resources/link/link.ts";

/** Creates the controller; the peer is removed before its Link may be destroyed. */
export function linkPeerController({ peers }: { readonly peers: PeerTable }): Controller {
  return defineController({
    name: "link.PeerController",
    actsWhileReadOnly: true,
    primary: Link,
    output: LinkStatus,
    // Each reconcile waits for the tunnel's thread, and after a server start every Talos session
    // waits for its peer.
    concurrency: 256,
    plan: planLinkPeer,
    act: (link, peer, { signal }) => peers.put(link.metadata.id, peer, { signal }),
    finalize: (link, { signal }) => peers.remove(link.metadata.id, { signal }),
  });
}

/** Derives the WireGuard peer and the LinkStatus from a Link. */
export function planLinkPeer(
  { metadata, spec }: Resource<typeof Link>,
): Plan<typeof LinkStatus, PeerConfig> {
  const { nodePublicKey, nodeSubnet, virtualAddrport, lastEndpoint } = spec;
  if (nodePublicKey === "") return { kind: "destroy", reason: "the machine has no public key yet" };
  if (hasRevokedKey({ metadata, spec })) return { kind: "destroy", reason: "the key is revoked" };
  return {
    kind: "write",
    action: {
      publicKey: nodePublicKey,
      allowedIp: nodeSubnet.replace(/\/.*$/, ""),
      ...endpointOf(virtualAddrport, lastEndpoint),
    },
    spec: { nodeSubnet, nodePublicKey, virtualAddrport, linkId: metadata.id },
  };
}

function endpointOf(
  virtualAddrport: string,
  lastEndpoint: string,
): Pick<PeerConfig, "endpoint" | "lastEndpoint"> {
  // A machine that tunnels over gRPC has only its virtual address.
  if (virtualAddrport !== "") {
    return { endpoint: virtualAddrport, ...lastEndpoint === virtualAddrport && { lastEndpoint } };
  }
  return lastEndpoint === "" ? {} : { lastEndpoint };
}
