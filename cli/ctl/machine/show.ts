// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine show`: everything about one machine, on one page. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { disksOf, MachineStatus } from "../../../resources/machine/machine.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import type { OutputOptions } from "../output/formats.ts";
import { formatFields, print, timeOrNull } from "../output/print.ts";
import { labelWords } from "../output/rows.ts";
import { gigabytesOf, listMachines, rowOf } from "./list.ts";
import { resolveMachine } from "./name.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { describeVersion } from "../../../resources/cluster/running_versions.ts";
import { describeContent } from "../../../resources/machine/disks.ts";
import { describeLock, findLockNote } from "../../../resources/maintenance/skips.ts";

/** The fields of `machine list`, and more. */
async function describe(state: State, word: string) {
  const id = await resolveMachine(state, word);
  const [status, member, node, { machines: [row] }] = await Promise.all([
    findResource(state, MachineStatus, id),
    findResource(state, ClusterMachineStatus, id),
    findResource(state, MachineSetNode, id),
    listMachines(state, { machine: id, withLabels: true }),
  ]);
  if (status === undefined || row === undefined) {
    throw new CodedError(
      "notFound",
      `Cannot find machine "${word}": it has not joined this server`,
    );
  }
  const { metadata, spec } = status;
  const { addresses = [], defaultGateways = [], networkLinks = [] } = spec.network ?? {};
  return {
    ...rowOf(row),
    machineSet: node?.metadata.labels[LABEL_MACHINE_SET] ?? "",
    locked: ANNOTATION_MACHINE_LOCKED in (node?.metadata.annotations ?? {}),
    lockNote: findLockNote(node?.metadata.annotations[ANNOTATION_MACHINE_LOCKED]) ?? "",
    configUpToDate: member?.spec.configUpToDate ?? null,
    joined: timeOrNull(instantMs(metadata.created)),
    platform: spec.platformMetadata?.platform ?? "",
    secureBoot: spec.securityState?.secureBoot ?? false,
    extensions: spec.schematic?.extensions ?? [],
    processors: (spec.hardware?.processors ?? []).map(({ description, coreCount }) => (
      { model: description, cores: coreCount }
    )),
    blockDevices: disksOf(spec).map((
      { linuxName, size, type, model, serial, systemDisk, content },
    ) => (
      {
        name: linuxName,
        sizeBytes: Number(size),
        type,
        model,
        serial,
        system: systemDisk,
        content: systemDisk ? "system disk" : describeContent(content),
      }
    )),
    addresses,
    gateways: defaultGateways,
    interfaces: networkLinks.map(({ linuxName, hardwareAddress, linkUp, speedMbps }) => (
      { name: linuxName, mac: hardwareAddress, up: linkUp, speedMbps }
    )),
    diagnostics: spec.diagnostics.map(({ message }) => message),
  };
}

function formatMachine(machine: Awaited<ReturnType<typeof describe>>): string {
  const listed = (...parts: (string | false)[]) => parts.filter(Boolean).join(", ");
  const fields: Readonly<Record<string, readonly string[]>> = {
    "Name": [machine.name],
    "UUID": [machine.uuid],
    "Status": [listed(machine.status, machine.locked && describeLock(machine.lockNote))],
    "Reason": [machine.reason, ...machine.diagnostics],
    "Cluster": [machine.cluster || "none"],
    "Role": [machine.role],
    "Machine set": [machine.machineSet],
    "Configuration": machine.configUpToDate === null
      ? []
      : [machine.configUpToDate ? "up to date" : "a change is pending"],
    "Joined": [machine.joined ?? ""],
    "Talos": [describeVersion(machine.talosVersion, machine.targetTalosVersion)],
    "Platform": [listed(machine.platform, machine.arch, machine.secureBoot && "Secure Boot")],
    "Extensions": machine.extensions,
    "Processors": machine.processors.map(({ model, cores }) => listed(model, `${cores} cores`)),
    "Memory": machine.memoryBytes === 0 ? [] : [machine.memory],
    "Disks": machine.blockDevices.map(({ name, sizeBytes, type, model, content }) =>
      listed(name, gigabytesOf(sizeBytes), type, model, content)
    ),
    "Addresses": machine.addresses,
    "Gateways": machine.gateways,
    "Interfaces": machine.interfaces.map(({ name, mac, up }) =>
      listed(name, mac, up ? "up" : "down")
    ),
    "Labels": labelWords(machine.labels),
  };
  return formatFields(fields);
}

/** Prints a machine. */
export async function runMachineShow(
  word: string,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  const machine = await withState(options, (state) => describe(state, word));
  print(options.output, machine, () => formatMachine(machine));
}
