// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A controller input: the MachineStatus with the latest cached version, schematic and disks.
 *
 * The stored MachineStatus can lag by seconds. Combined with a current session it would mix two
 * boots, and an installed machine could seem to need an installation.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { derived, type Found, group, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { blockDevicesOf, COPY_INPUTS, schematicOf } from "./inventory.ts";

const { disks, systemDisks, volumes, devices, extensions, versions } = COPY_INPUTS;

type Spec = SpecOf<typeof MachineStatus>;

/** Several controllers ask at each change of a machine. A result holds for the same specs. */
const KNOWN = new WeakMap<Spec, { readonly sources: readonly object[]; readonly spec: Spec }>();

/** The status of the machine with the primary's ID. */
export const PRESENT_STATUS = derived({
  status: one(MachineStatus),
  copies: quiet(group({ disks, systemDisks, volumes, devices, extensions, versions })),
}, ({ status, copies }): Found<typeof MachineStatus> => {
  const talosVersion = copies.versions[0]?.spec.version;
  if (status === undefined || talosVersion === undefined) return status;
  const sources = Object.values(copies).flatMap((list) => list.map<object>(({ spec }) => spec));
  const known = KNOWN.get(status.spec);
  const isSame = known?.sources.length === sources.length &&
    known.sources.every((source, at) => source === sources[at]);
  if (isSame) return { metadata: status.metadata, spec: known.spec };
  const { hardware, schematic } = create(MachineStatus.schema, {
    hardware: { blockdevices: blockDevicesOf(copies) },
    ...schematicOf(copies),
  });
  const spec = { ...status.spec, talosVersion };
  if (hardware) {
    spec.hardware = { ...spec.hardware ?? hardware, blockdevices: hardware.blockdevices };
  }
  if (schematic) {
    spec.schematic = { ...schematic, initialSchematic: spec.schematic?.initialSchematic ?? "" };
  }
  KNOWN.set(status.spec, { sources, spec });
  return { metadata: status.metadata, spec };
});
