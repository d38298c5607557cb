// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine's tunnel, and its node token. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  LinkStatusSpecSchema,
  NodeUniqueTokenSpecSchema,
  NodeUniqueTokenStatusSpecSchema,
  SiderolinkSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE, OF_SERVER } from "../permissions.ts";
import { ANNOTATION_REVOKED_KEY } from "../labels.ts";
import { DetachedMachineSpecSchema } from "../../proto/gen/batuta/join_pb.ts";

// The Link resource, which registers a machine's WireGuard key and address in the SideroLink
// tunnel.

/**
 * The registration of a machine: its WireGuard key and tunnel address; the ID is the machine's
 * UUID.
 */
export const Link = defineResource({
  type: "Links.omni.sidero.dev",
  namespace: "default",
  schema: SiderolinkSpecSchema,
  writer: "server/join/link_record.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Connected", jsonPath: "{.connected}" }, {
      name: "LastEndpoint",
      jsonPath: "{.lastendpoint}",
    }],
  },
});

/** Whether the Link's key is revoked. The machine then has no WireGuard peer. */
export function hasRevokedKey({ metadata, spec }: Resource<typeof Link>): boolean {
  return metadata.annotations[ANNOTATION_REVOKED_KEY] === spec.nodePublicKey;
}

/** The status of a machine's WireGuard peer. */
export const LinkStatus = defineResource({
  type: "LinkStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: LinkStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  ephemeral: true,
});

/**
 * The node token: the secret that proves a machine's identity when it rejoins; the ID is the
 * machine's UUID.
 */
export const NodeUniqueToken = defineResource({
  type: "NodeUniqueTokens.omni.sidero.dev",
  namespace: "default",
  schema: NodeUniqueTokenSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "hidden",
});

/** Whether a machine has a node token and stores it persistently; the ID is the machine's UUID. */
export const NodeUniqueTokenStatus = defineResource({
  type: "NodeUniqueTokenStatuses.omni.sidero.dev",
  namespace: "default",
  schema: NodeUniqueTokenStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** A machine of a detached cluster, which network boot sends to its disk; the ID is its UUID. */
export const DetachedMachine = defineResource({
  type: "DetachedMachines.batuta.altlinux.org",
  namespace: "default",
  schema: DetachedMachineSpecSchema,
  writer: "server/machine_services/netboot/detached.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: { printColumns: [{ name: "Cluster", jsonPath: "{.cluster}" }] },
});
