// SPDX-License-Identifier: AGPL-3.0-or-later

/** The host names and addresses that the server assigns, and the annotations that ask for them. @module */

import { isDnsLabel } from "../../lib/lang/dns_label.ts";
import { defineResource, type Metadata, type Resource } from "../../lib/cosi/resource.ts";
import { MachineAssignmentSpecSchema } from "../../proto/gen/batuta/membership_pb.ts";
import { writableFor } from "../access.ts";
import {
  ANNOTATION_ADDRESS_POOL,
  ANNOTATION_HOSTNAME_PATTERN,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The host name and addresses of a machine until it is reset; the ID is the machine's UUID. Users
 * can only delete it. It has no cluster label, because it may outlive the cluster.
 */
export const MachineAssignment = defineResource({
  type: "MachineAssignments.batuta.altlinux.org",
  namespace: "default",
  schema: MachineAssignmentSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writableFor(MachineAssignmentSpecSchema, "config.ClusterMachineConfigPatchesController"),
  display: {
    printColumns: [
      { name: "Cluster", jsonPath: "{.cluster}" },
      { name: "Hostname", jsonPath: "{.variables.hostname}" },
      { name: "Address", jsonPath: "{.variables.address}" },
    ],
  },
});

/** The variable that a pattern provides. All others come from pools. */
export const HOSTNAME = "hostname";

/** The variable that an annotation provides, if any. */
export function variableOf(key: string): string | undefined {
  if (key === ANNOTATION_HOSTNAME_PATTERN) return HOSTNAME;
  if (key === ANNOTATION_ADDRESS_POOL) return "address";
  const prefix = `${ANNOTATION_ADDRESS_POOL}.`;
  return key.startsWith(prefix) ? key.slice(prefix.length) : undefined;
}

/** The patterns and pools by variable. A later owner, such as a set after its cluster, wins. */
export function variableSourcesOf(
  ...owners: readonly ({ readonly annotations?: Metadata["annotations"] | undefined } | undefined)[]
): Map<string, string> {
  return new Map(
    owners.flatMap((owner) => Object.entries(owner?.annotations ?? {})).flatMap(([key, text]) => {
      const name = variableOf(key);
      return name === undefined ? [] : [[name, text] as const];
    }),
  );
}

/** The host name with a number. `{n}` is the number, and `{nnn}` pads it to three digits. */
export function expandPattern(pattern: string, cluster: string, number: number): string {
  return pattern.trim().replaceAll("{cluster}", () => cluster.replaceAll("_", "-")).toLowerCase()
    .replace(/\{(n+)\}/, (_, digits: string) => String(number).padStart(digits.length, "0"));
}

/** Whether a text is a host name that Kubernetes accepts for a node. */
export function isHostname(text: string): boolean {
  return text.length <= 253 &&
    text.split(".").every(isDnsLabel);
}

/** Tells one stay of a machine in a cluster from the next. */
export function membershipOf({ labels, created }: Metadata): string {
  return `${labels[LABEL_MACHINE_SET]}@${created?.seconds ?? 0}`;
}

/** The assignment of a ClusterMachine, unless it is left from an earlier stay. */
export function currentAssignment(
  member: Metadata,
  assignment: Resource<typeof MachineAssignment> | undefined,
): Resource<typeof MachineAssignment>["spec"] | undefined {
  const { cluster, membership = "" } = assignment?.spec ?? {};
  // A move to another set continues the stay.
  const isMoved = cluster === member.labels[LABEL_CLUSTER] && member.created !== undefined &&
    membership.endsWith(`@${member.created.seconds}`);
  return isMoved || membership === membershipOf(member) ? assignment?.spec : undefined;
}
