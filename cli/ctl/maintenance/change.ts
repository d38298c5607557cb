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
import { CURRENT_USER_ID, CurrentUser } from "../../../resources/auth/current_user.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { withoutWindows, withWindow } from "../../../resources/maintenance/windows.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { confirmChanges } from "../plan/ask.ts";
import { applyChange } from "../plan/change_set.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "../machine/name.ts";
import { describeMaintenance, describeRepairs } from "./show.ts";
import { printDescription } from "../output/print.ts";
import { readSeconds, readWait } from "../usage.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { type DryRunOptions, planDryRun, writeOf } from "../plan/dry_run.ts";

/** The options of all maintenance commands. */
export interface MaintenanceSettings {
  readonly for?: string;
  readonly author?: string;
  readonly reason?: string;
  readonly except?: readonly string[];
  readonly cron?: string;
  readonly timeZone?: string;
  readonly all?: boolean;
  readonly trial?: string;
  readonly controlPlaneWatch?: string;
  readonly skipProbes?: string;
  readonly after?: string;
  readonly replaceAfter?: string;
  readonly rebootOnly?: boolean;
  readonly outsideWindows?: boolean;
  readonly off?: boolean;
}

/** The settings, and the options of every command. */
export type MaintenanceOptions =
  & MaintenanceSettings
  & ConnectOptions
  & ConfirmOptions
  & DryRunOptions
  & OutputOptions;

type Fields = Omit<Spec, "$typeName" | "$unknown">;
type Change = (fields: Fields, options: MaintenanceSettings) => MessageInitShape<typeof Schema>;

function fromNow(ms: number) {
  return timestampFromMs(Date.now() + Math.round(ms));
}

/** How each subcommand changes the settings. */
export const CHANGES = {
  pause: (fields, { reason = "", author = "", except = [], for: length }) => {
    const end = length === undefined
      ? {}
      : { until: fromNow(readSeconds("--for", length, "30m or 48h") * 1000) };
    return { ...fields, pause: { reason: reason.trim(), author, except: [...except], ...end } };
  },
  resume: ({ pause: _, ...fields }) => fields,
  create: (fields, { cron = "", for: duration = "", timeZone = "" }) => ({
    ...fields,
    windows: withWindow(fields.windows, { cron, duration, timeZone }),
  }),
  open: ({ openUntil: _, ...fields }, { for: length = "" }) => {
    const ms = readWait("--for", length);
    return ms === 0 ? fields : { ...fields, openUntil: fromNow(ms) };
  },
  delete: (fields, { cron, all }) => {
    if (all === true) return { ...fields, windows: [] };
    if (cron === undefined) {
      throw usageError("select the maintenance windows with --cron, or pass --all");
    }
    return { ...fields, windows: withoutWindows(fields.windows, cron) };
  },
  maintenance: (fields, { trial, controlPlaneWatch, skipProbes }) => ({
    ...fields,
    networkTrial: trial ?? fields.networkTrial,
    controlPlaneWatch: controlPlaneWatch ?? fields.controlPlaneWatch,
    skippedProbes: skipProbes === undefined
      ? fields.skippedProbes
      : [...new Set(skipProbes.toLowerCase().split(/[\s,]+/))]
        .filter((kind) => kind !== "" && kind !== "none"),
  }),
  repair: (fields, options) => {
    const { after, replaceAfter = "", rebootOnly = false, outsideWindows = false } = options;
    if (after !== undefined) {
      return { ...fields, repair: { after, replaceAfter, rebootOnly, outsideWindows } };
    }
    if (replaceAfter !== "" || rebootOnly || outsideWindows) {
      throw usageError("the auto-repair options also need --after, such as --after 10m");
    }
    const { repair: _, ...others } = fields;
    return options.off === true ? others : fields;
  },
} satisfies Record<string, Change>;

/** The name of a maintenance subcommand. */
export type MaintenanceChange = keyof typeof CHANGES;

/** Empty on a server without accounts. */
async function readOwnName(state: State): Promise<string> {
  const identity = (await findResource(state, CurrentUser, CURRENT_USER_ID))?.spec.identity ?? "";
  return identity === "anonymous" ? "" : nameOf(identity);
}

/** Runs a subcommand. A call that changes nothing needs only read permission. */
export async function runMaintenance(
  change: MaintenanceChange,
  word: string | undefined,
  options: MaintenanceOptions,
): Promise<void> {
  await withState(options, async (state, channel) => {
    const cluster = await getCluster(state, word);
    const names = (options.except ?? []).flatMap((list) => list.match(/[^\s,]+/g) ?? []);
    const except = [...new Set(await Promise.all(names.map((one) => resolveMachine(state, one))))];
    const author = change === "pause" ? await readOwnName(state) : "";
    if (options.dryRun) {
      requireText(options.output, "--dry-run");
      const stored = await findResource(state, ClusterMaintenance, cluster);
      const { $typeName: _, ...fields } = stored?.spec ?? create(Schema);
      const spec = CHANGES[change](fields, options);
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
      (fields) => CHANGES[change](fields, { ...options, except, author }),
      (draft) =>
        confirmChanges(channel, [applyChange(draft)], "Let the changes start?", {
          ...options,
          liftsHold: change !== "repair" && change !== "maintenance",
        }),
    );
    const describe = change === "repair" ? describeRepairs : describeMaintenance;
    printDescription(options.output, await describe(state, cluster, written));
  });
}

/** Edits the ClusterMaintenance of a cluster, and creates it if necessary. */
export function updateMaintenance(
  state: State,
  cluster: string,
  edit: (fields: Fields) => ReturnType<Change>,
  review?: (draft: ResourceDraft) => Promise<unknown>,
): Promise<Spec> {
  return retryOnConflict(async () => {
    const stored = await findResource(state, ClusterMaintenance, cluster);
    const before = stored?.spec ?? create(Schema);
    const { $typeName: _, ...fields } = before;
    const spec = create(Schema, edit(fields));
    if (equals(Schema, before, spec)) return spec;
    const metadata = stored?.metadata ?? newMetadata(ClusterMaintenance, cluster);
    await review?.(draftOf(ClusterMaintenance, metadata, { spec }));
    if (stored === undefined) await createResource(state, ClusterMaintenance, cluster, { spec });
    else await replaceResource(state, ClusterMaintenance, stored, { spec });
    return spec;
  });
}
