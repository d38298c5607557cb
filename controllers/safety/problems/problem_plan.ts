// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives the lasting problems of one machine from what it and its cluster report. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { oneLine } from "../../../lib/base/words.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type MachineProblem,
  MachineProblemSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { TalosOutcomes } from "../../../talos/outcomes.ts";
import type { PendingService } from "../../../talos/services.ts";
import { type Image, mayBeRunning } from "../../config/image/system_image.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { lostPeerAddresses } from "../etcd/peer_addresses.ts";
import { isBooted, MAX_MESSAGE_LENGTH } from "../evidence/checks.ts";
import {
  diagnosticFaults,
  type MachineFault,
  pressureFaults,
  serviceFaults,
  waitsForServices,
} from "../evidence/machine_faults.ts";
import { outageFaults, type Outages } from "./outages.ts";

/** A lasting problem that a normal boot shows too is reported after this time. @limit Machines */
export const STARTING_MS = 30_000;

/** Limits what a machine can make the server store. */
const MAX_PROBLEMS = 32;

/** What is known about a machine. */
export interface ProblemFacts {
  readonly live: LiveStatus | undefined;
  readonly pressure: readonly string[];
  readonly diagnostics: TalosOutcomes["diagnostics"];
  readonly failedVolumes: readonly { readonly id: string; readonly error: string }[];
  /** Absent if the call has failed. */
  readonly pendingServices: readonly PendingService[] | undefined;
  /** Absent below the warning level. */
  readonly varPercent: number | undefined;
  /** For a control plane whose etcd is not healthy. A healthy one stores its new address itself. */
  readonly etcd: {
    readonly peerUrls: readonly string[];
    /** All addresses of the machine, and those that lead to other machines. */
    readonly addresses: readonly string[];
    readonly routed: readonly string[];
  } | undefined;
  /** For a machine that keeps its image: the version that it runs, and the cluster's image. */
  readonly keptImage: { readonly talos: string; readonly desired: Image } | undefined;
  readonly outages?: Outages | undefined;
  readonly stored: readonly MachineProblem[];
  readonly nowMs: number;
}

/** The problems, and when the next one will have lasted. Without an answer, the stored ones stay. */
export function planProblems(
  facts: ProblemFacts,
): { problems: MachineProblem[]; dueInMs: number | undefined } {
  const { live, stored, pendingServices, outages, nowMs } = facts;
  const isReset = live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (!isBooted(live)) {
    return { problems: stored.filter((one) => one.isLasting && !isReset), dueInMs: undefined };
  }
  const unconfirmed = waitsForServices(live) && pendingServices === undefined
    ? stored.filter(({ code, isLasting }) =>
      isLasting && code === LastingReason.BootWaitsForService.code
    )
    : [];
  const repeated = outages ? outageFaults(outages, nowMs) : [];
  const faults: MachineFault[] = [...repeated, ...findFaults(facts)];
  const found = faults.slice(0, MAX_PROBLEMS).map(({ item, reason, isStarting }) => {
    const { code, message } = reason;
    const before = stored.find((one) => one.code === code && one.item === item);
    const since = before?.since ?? timestampFromMs(nowMs);
    const isLasting = !isStarting || before?.isLasting || nowMs - instantMs(since) >= STARTING_MS;
    const text = oneLine(message).slice(0, MAX_MESSAGE_LENGTH);
    return create(MachineProblemSchema, { code, item, message: text, since, isLasting });
  });
  const delays = found.filter(({ isLasting }) => !isLasting)
    .map(({ since }) => Math.min(STARTING_MS, instantMs(since) + STARTING_MS - nowMs))
    .concat(repeated.map(({ untilMs }) => untilMs - nowMs));
  const dueInMs = delays.length === 0 ? undefined : Math.min(...delays);
  return { problems: [...found, ...unconfirmed], dueInMs };
}

/** Causes come before symptoms. */
function findFaults(facts: ProblemFacts): MachineFault[] {
  const { varPercent } = facts;
  return [
    ...addressFaults(facts),
    ...facts.failedVolumes.map(({ id, error }) => (
      { item: id, reason: LastingReason.VolumeFailed(id, error), isStarting: true }
    )),
    ...serviceFaults(facts.pendingServices ?? []),
    ...diagnosticFaults(facts.diagnostics),
    ...varPercent === undefined
      ? []
      : [{ item: "", reason: LastingReason.VarFillingUp(varPercent) }],
    ...pressureFaults(facts.pressure),
    ...versionFaults(facts),
  ];
}

function addressFaults({ etcd }: ProblemFacts): MachineFault[] {
  if (etcd === undefined || etcd.routed.length === 0) return [];
  const lost = lostPeerAddresses(etcd.peerUrls, etcd.addresses);
  if (lost.length === 0) return [];
  const reason = LastingReason.EtcdPeerAddressChanged(lost.join(", "), etcd.routed.join(", "));
  return [{ item: "", reason }];
}

function versionFaults({ keptImage }: ProblemFacts): MachineFault[] {
  if (keptImage === undefined) return [];
  const { talos, desired } = keptImage;
  if (talos === "" || mayBeRunning({ talos, schematic: undefined }, desired)) return [];
  return [{ item: "", reason: LastingReason.TalosVersionDiffers(talos, desired.version) }];
}
