// SPDX-License-Identifier: AGPL-3.0-or-later

/** The changes of a template sync that the server applies after a deletion has finished. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  DeferredChangeSetSpecSchema,
  MachineReservationSpecSchema,
} from "../../proto/gen/batuta/template_pb.ts";
import { writableFor } from "../access.ts";
import { IN_CLUSTER, OF_CLUSTER } from "../permissions.ts";

export const DEFERRED_CHANGES_CONTROLLER = "cluster.DeferredChangeSetController";

/** The rest of a cluster's last sync; the ID is the cluster's name. It may contain patches. */
export const DeferredChangeSet = defineResource({
  type: "DeferredChangeSets.batuta.altlinux.org",
  namespace: "default",
  schema: DeferredChangeSetSpecSchema,
  writer: "clients",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: writableFor(DeferredChangeSetSpecSchema, DEFERRED_CHANGES_CONTROLLER),
  display: { sensitive: true },
});

/** A machine that no class may take, because a sync will add it to a set; the ID is its UUID. */
export const MachineReservation = defineResource({
  type: "MachineReservations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineReservationSpecSchema,
  writer: "controller",
  permissions: { ...IN_CLUSTER, cluster: { by: "label", may: "read" } },
  access: "readOnly",
});
