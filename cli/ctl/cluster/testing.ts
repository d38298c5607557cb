// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds resources for the tests of the cluster commands. @module */

import { create } from "@bufbuild/protobuf";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, newMetadata } from "../../../lib/cosi/typed.ts";
import { LABEL_READY_TO_USE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { Inventory } from "../../../resources/templates/free_machines.ts";

/** A resource with this content. */
export function resourceOf<T extends ResourceType>(
  type: T,
  id: string,
  { spec, labels = {}, annotations = {} }: Content<T>,
): Resource<T> {
  return {
    metadata: { ...newMetadata(type, id), labels, annotations },
    spec: create<T["schema"]>(type.schema, spec),
  };
}

/** A free machine, unless `spec` says otherwise. */
export function machineOf(
  id: string,
  spec: { talosVersion?: string; connected?: boolean; maintenance?: boolean } = {},
  labels: Readonly<Record<string, string>> = {},
): Resource<typeof MachineStatus> {
  return resourceOf(MachineStatus, id, {
    spec: { talosVersion: "v1.12.11", connected: true, maintenance: true, ...spec },
    labels: { [LABEL_READY_TO_USE]: "", ...labels },
  });
}

/** These machines on a server with three Talos versions. `members` are in the cluster `prod`. */
export function inventoryOf(
  machines: Inventory["machines"],
  members: readonly string[] = [],
  unavailable: Readonly<Record<string, string>> = {},
): Inventory {
  const compatibleKubernetesVersions = ["1.34.1", "1.34.10", "1.35.0-rc.1", "1.33.2"];
  return {
    machines,
    clusters: new Map(members.map((id) => [id, "prod"])),
    unavailable: new Map([
      ...members.map((id) => [id, "in a cluster"] as const),
      ...Object.entries(unavailable),
    ]),
    offers: ["1.12.11", "1.12.12", "1.13.9"].map((version) =>
      resourceOf(OfferedTalosVersion, version, { spec: { version, compatibleKubernetesVersions } })
    ),
  };
}
