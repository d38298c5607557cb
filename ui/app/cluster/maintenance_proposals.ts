// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Actions for the preview dialog that edit the maintenance windows and auto-repair of a cluster.
 *
 * @module
 */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  type ClusterMaintenanceSpec as Spec,
  ClusterMaintenanceSpecSchema as Schema,
  type MaintenanceWindow,
  type RepairRule,
  RepairRuleSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Api } from "../../core/connection/api.ts";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { creation, update } from "../../core/preview/steps.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { ctl } from "../../core/text/safe.ts";
import { parseDurationField } from "./duration_field.ts";

type Edit = (fields: Omit<Spec, "$typeName" | "$unknown">) => MessageInitShape<typeof Schema>;

type Window = Pick<MaintenanceWindow, "cron" | "duration" | "timeZone">;

function effectOf(spec: Spec): string {
  return findHold({ maintenance: spec }, "request", { nowMs: Date.now() }) === undefined
    ? "Pending upgrades, configuration changes and removals can start immediately."
    : "New upgrades and configuration changes will wait. Operations already running on a machine finish.";
}

function proposalOf(
  title: string,
  id: string,
  words: readonly string[] | undefined,
  edit: Edit,
  note?: string,
): Proposal {
  return {
    title,
    plan: async (api) => {
      const stored = await api.find(ClusterMaintenance, id);
      const { $typeName: _, ...fields } = stored?.spec ?? create(Schema);
      const content = { spec: edit(fields) };
      return {
        steps: [
          stored
            ? update(ClusterMaintenance, stored, content)
            : creation(ClusterMaintenance, id, content),
        ],
        command: words && ctl("cluster", ...words),
        notes: [note ?? effectOf(create(Schema, content.spec))],
      };
    },
  };
}

function fromNow(length: string) {
  return timestampFromMs(Date.now() + parseDurationField(length).ms);
}

function indexOfWindow(windows: readonly Window[], { cron, duration, timeZone }: Window): number {
  return windows.findIndex((one) =>
    one.cron === cron && one.duration === duration &&
    (one.timeZone || "UTC") === (timeZone || "UTC")
  );
}

/** Adds a window, and keeps all others. `ctl cluster window create` would replace a similar one. */
export function windowAddition(id: string, window: Window): Proposal {
  return proposalOf(`Add a window to ${id}`, id, undefined, (fields) => {
    if (indexOfWindow(fields.windows, window) >= 0) {
      throw new CodedError("alreadyExists", "Cannot add the window: the cluster has it already");
    }
    return { ...fields, windows: [...fields.windows, window] };
  });
}

/** Removes one window. `ctl cluster window delete` cannot tell those with one schedule apart. */
export function windowRemoval(id: string, window: Window): Proposal {
  return proposalOf(`Remove a window of ${id}`, id, undefined, (fields) => {
    const at = indexOfWindow(fields.windows, window);
    if (at < 0) {
      throw new CodedError("notFound", "Cannot remove the window: it was changed or removed");
    }
    return { ...fields, windows: fields.windows.toSpliced(at, 1) };
  });
}

/** Allows disruptive operations for one hour, regardless of the maintenance windows. */
export function windowOpening(id: string): Proposal {
  const openUntil = fromNow("1h");
  const edit: Edit = (fields) => ({ ...fields, openUntil });
  return proposalOf(`Open the window of ${id}`, id, ["window", "open", id, "--for", "1h"], edit);
}

/** Ends the window that {@linkcode windowOpening} has opened. */
export function windowClosing(id: string): Proposal {
  const edit: Edit = ({ openUntil: _, ...fields }) => fields;
  return proposalOf(`Close the window of ${id}`, id, ["window", "open", id, "--for", "0s"], edit);
}

/** Enables auto-repair, or changes the fields of its rule that differ from the `opened` one. */
export function repairEnabling(
  id: string,
  opened: RepairRule | undefined,
  fields: Omit<RepairRule, "$typeName">,
): Proposal {
  const title = `Auto-repair ${id}`;
  const plan = async (api: Api): Promise<Plan> => {
    const current = (await api.find(ClusterMaintenance, id))?.spec.repair;
    const edited = create(RepairRuleSchema, fields);
    const merged = mergeEdits({ repair: opened }, { repair: edited }, { repair: current });
    const { repair = edited } = merged.value;
    const note = repair.rebootOnly
      ? "Machines that stay not ready are rebooted."
      : "Machines that stay not ready are rebooted. If that does not help, machines of a class are replaced and wiped.";
    const proposal = proposalOf(title, id, undefined, (spec) => ({ ...spec, repair }), note);
    return { ...await proposal.plan(api), problems: describeConflicts(merged) };
  };
  return { title, plan };
}

/** Disables auto-repair. */
export function repairDisabling(id: string): Proposal {
  const note = "The repair events are deleted. A replacement that has started continues.";
  const edit: Edit = ({ repair: _, ...fields }) => fields;
  const words = ["set", id, "--repair-after", "off"];
  return proposalOf(`Disable auto-repair of ${id}`, id, words, edit, note);
}
