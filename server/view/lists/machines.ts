// SPDX-License-Identifier: AGPL-3.0-or-later

/** The list of machines. Its stages and reasons are those of the table in the web interface. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { wordsOf } from "../../../lib/base/words.ts";
import type { StateReader } from "../../../lib/cosi/remote/allowed_reads.ts";
import { refOf, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { decoded, findRaw } from "../../../lib/cosi/typed.ts";
import type { ListMachinesRequest, MachineListSchema } from "../../../proto/gen/batuta/lists_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineStatusSpec_Role as Role } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { findFilterSyntax, labelsInUse } from "../../../resources/machine/class_selector.ts";
import { disksOf, MachineStatus } from "../../../resources/machine/machine.ts";
import { findMainAddress } from "../../../resources/machine/machine_names.ts";
import { reasonsOfMember, stageOf } from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { partialDecoder } from "../fleet/partial_decoder.ts";
import type { Row } from "../fleet/row.ts";
import { checkNames } from "../names/limits.ts";
import { queriesOf, type Question, whyNoCluster, withFleet } from "./question.ts";
import { readProblems, warningsOf } from "./warnings.ts";

const BATCH_ROWS = 500;

const decodeCluster = partialDecoder(MachineStatus.schema, { cluster: "word" });

/** By ID, the resource of one machine, or else of all. */
async function readOf(
  reader: StateReader,
  type: ResourceType,
  machine: string,
): Promise<Map<string, RawResource>> {
  const found = machine === ""
    ? await reader.list(type)
    : [await findRaw(reader, refOf(type, machine)) ?? []].flat();
  return new Map(found.map((raw) => [raw.metadata.id, raw]));
}

/** Not every caller gets the row that the web interface has `shown`. */
function rowOf(
  status: Resource<typeof MachineStatus>,
  member: Resource<typeof ClusterMachineStatus> | undefined,
  upgrade: Resource<typeof MachineUpgrade> | undefined,
  shown: Row | undefined,
) {
  const { metadata, spec } = status;
  const { processors = [], memoryModules = [], arch = "" } = spec.hardware ?? {};
  const { standing = UpgradeState.NEW, target } = upgrade?.spec ?? {};
  const isUpgrading = member !== undefined && standing !== UpgradeState.NEW &&
    standing !== UpgradeState.CURRENT;
  return {
    name: spec.network?.hostname ?? "",
    uuid: metadata.id,
    cluster: spec.cluster,
    role: spec.role === Role.NONE ? "" : wordsOf(Role[spec.role]).replace(" ", "-"),
    status: (shown?.stage ?? stageOf({ status, member, upgrade })).replaceAll(" ", "-"),
    reason: shown?.reason.replaceAll("<machine>", () => shown.name || metadata.id) ??
      (member ? reasonsOfMember(member).join("; ") : spec.lastError),
    connected: spec.connected,
    talos: spec.talosVersion,
    targetTalos: (isUpgrading && target?.talos || spec.talosVersion).replace(/^v/, ""),
    address: findMainAddress(spec) ?? "",
    arch,
    cores: processors.reduce((sum, { coreCount }) => sum + coreCount, 0),
    memoryMib: Math.min(memoryModules.reduce((sum, { sizeMb }) => sum + sizeMb, 0), 2 ** 32 - 1),
    diskBytes: disksOf(spec).map(({ size }) => size),
  };
}

function checkSelector(selector: string | undefined, all: readonly RawResource[]): void {
  const isInUse = labelsInUse(() => all.map(({ metadata }) => metadata));
  const mistake = selector && findFilterSyntax(selector, isInUse);
  if (!mistake) return;
  throw new CodedError("invalidArgument", `Cannot read selector "${selector}": ${mistake}`);
}

/** Answers ListMachines. */
export async function* listMachines(
  question: Question,
  { selector, cluster, machine, withLabels, allowsMissingCluster }: ListMachinesRequest,
): AsyncGenerator<MessageInitShape<typeof MachineListSchema>> {
  const { reader, getsViews } = question;
  const queries = queriesOf(selector);
  checkNames([machine]);
  const missing = await whyNoCluster(question, cluster);
  if (missing !== undefined && !allowsMissingCluster) throw missing;
  // These reads wait for the controllers, so they come first.
  const members = await readOf(reader, ClusterMachineStatus, machine);
  const upgrades = await readOf(reader, MachineUpgrade, machine);
  const statuses = [...(await readOf(reader, MachineStatus, machine)).values()];
  checkSelector(selector, statuses);
  const table = getsViews ? await withFleet(question, (lease) => lease.refresh()) : undefined;
  const machines = [];
  for (const raw of statuses) {
    const { id, labels } = raw.metadata;
    if (machines.length === BATCH_ROWS) yield { machines: machines.splice(0) };
    const pause = longLoops.pause();
    if (pause !== undefined) await pause;
    if (!labelsMatch(queries, labels)) continue;
    if (cluster !== undefined && decodeCluster(raw.protoSpec).cluster !== cluster) continue;
    const [member, upgrade, shown] = [members.get(id), upgrades.get(id), table?.get(id)];
    const row = rowOf(
      decoded(MachineStatus, raw),
      member && decoded(ClusterMachineStatus, member),
      upgrade && decoded(MachineUpgrade, upgrade),
      // The machine may have moved to a cluster that the caller may not read.
      shown && question.visible.has(shown.metadata) ? shown : undefined,
    );
    machines.push(withLabels ? { ...row, labels } : row);
  }
  if (machine !== "") return yield { machines };
  // No row shows the problems of machine sets, clusters and the server.
  const problems = (await readProblems(question)).filter(({ machine, clusters }) =>
    machine === "" && (cluster === undefined || clusters.includes(cluster))
  );
  yield { machines, warnings: warningsOf(question, cluster, problems), lacksCluster: !!missing };
}
