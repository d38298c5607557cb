// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes the ClusterMaintenance of a cluster, and prints the resulting settings. @module */

import { create, equals, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import {
  createResource,
  draftOf,
  findResource,
  newMetadata,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import {
  type ClusterMaintenanceSpec as Spec,
  ClusterMaintenanceSpecSchema as Schema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { withoutWindow, withWindow } from "../../../resources/maintenance/windows.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { confirmChanges } from "../plan/ask.ts";
import { applyChange } from "../plan/change_set.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { describeMaintenance } from "./show.ts";
import { printDescription } from "../output/print.ts";
import { readWait } from "../usage.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { type DryRunOptions, planDryRun, writeOf } from "../plan/dry_run.ts";

/** The options of all window commands. */
interface MaintenanceSettings {
  readonly for?: string;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly all?: boolean;
}

/** The settings, and the options of every command. */
export type MaintenanceOptions =
  & MaintenanceSettings
  & ConnectOptions
  & ConfirmOptions
  & DryRunOptions
  & OutputOptions;

type Fields = Omit<Spec, "$typeName" | "$unknown">;
type Change = (
  fields: Fields,
  options: MaintenanceSettings,
  cluster: string,
) => MessageInitShape<typeof Schema>;

function fromNow(ms: number) {
  return timestampFromMs(Date.now() + Math.round(ms));
}

/** How each subcommand changes the settings. */
const CHANGES = {
  create: (fields, { cron = "", for: duration = "", timeZone = "" }) => ({
    ...fields,
    windows: withWindow(fields.windows, { cron, duration, timeZone }),
  }),
  open: ({ openUntil: _, ...fields }, { for: length = "" }) => {
    const ms = readWait("--for", length);
    return ms === 0 ? fields : { ...fields, openUntil: fromNow(ms) };
  },
  delete: (fields, { cron, all }, cluster) => {
    if (all === true) return { ...fields, windows: [] };
    if (cron === undefined) {
      throw usageError("select a maintenance window with --cron, or pass --all");
    }
    return { ...fields, windows: withoutWindow(cluster, fields.windows, cron) };
  },
} satisfies Record<string, Change>;

/** The name of a maintenance subcommand. */
export type MaintenanceChange = keyof typeof CHANGES;

/** Runs a subcommand. A call that changes nothing needs only read permission. */
export async function runMaintenance(
  change: MaintenanceChange,
  word: string | undefined,
  options: MaintenanceOptions,
): Promise<void> {
  await withState(options, async (state, channel) => {
    const cluster = await getCluster(state, word);
    if (options.dryRun) {
      requireText(options.output, "--dry-run");
      const stored = await findResource(state, ClusterMaintenance, cluster);
      const { $typeName: _, ...fields } = stored?.spec ?? create(Schema);
      const spec = CHANGES[change](fields, options, cluster);
      const write = writeOf(ClusterMaintenance, cluster, { ...stored?.metadata, spec });
      return await planDryRun(
        channel,
        [write],
        `change the maintenance windows of cluster ${cluster}`,
      );
    }
    const written = await updateMaintenance(
      state,
      cluster,
      (fields) => CHANGES[change](fields, options, cluster),
      (draft) =>
        confirmChanges(channel, [applyChange(draft)], "Let the changes start?", {
          ...options,
          liftsHold: true,
        }),
    );
    printDescription(options.output, await describeMaintenance(state, cluster, written));
  });
}

/** Edits the ClusterMaintenance of a cluster, and creates it if necessary. */
function updateMaintenance(
  state: State,
  cluster: string,
  edit: (fields: Fields) => ReturnType<Change>,
  review: (draft: ResourceDraft) => Promise<unknown>,
): Promise<Spec> {
  return retryOnConflict(async () => {
    const stored = await findResource(state, ClusterMaintenance, cluster);
    const before = stored?.spec ?? create(Schema);
    const { $typeName: _, ...fields } = before;
    const spec = create(Schema, edit(fields));
    if (equals(Schema, before, spec)) return spec;
    const metadata = stored?.metadata ?? newMetadata(ClusterMaintenance, cluster);
    await review(draftOf(ClusterMaintenance, metadata, { spec }));
    if (stored === undefined) await createResource(state, ClusterMaintenance, cluster, { spec });
    else await replaceResource(state, ClusterMaintenance, stored, { spec });
    return spec;
  });
}
