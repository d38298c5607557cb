// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Types that describe a change for the preview dialog. Every change is previewed and confirmed
 * before it is applied.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import type { PreviewReply } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import type { Api } from "../connection/api.ts";
import type { Markup, Step } from "./steps.ts";

/** The steps of a change and their known effects. The server's preview adds further effects. */
export interface Plan {
  readonly steps: readonly Step[];
  /** The equivalent `ctl` command. Defaults to `apply` and `delete` commands for the writes. */
  readonly command?: string | undefined;
  readonly notes?: readonly string[] | undefined;
  /** Values that must not change between preview and apply. Defaults to `notes`. */
  readonly basis?: readonly string[] | undefined;
  /** Errors that prevent the plan from being applied. */
  readonly problems?: readonly string[] | undefined;
  /** Risks that the server's preview of the steps does not find. */
  readonly risks?: readonly Risk[] | undefined;
  /** The server's preview of a plan that only makes calls. */
  readonly preview?: PreviewReply | undefined;
  /** The requested items that are skipped, each with its reason. */
  readonly skipped?: readonly string[] | undefined;
  readonly weight?: "restart" | "reboot" | "dataLoss" | undefined;
  /** The word that the user must type to confirm data loss. */
  readonly name?: string | undefined;
  /** The number of affected items. From 20, the user must type it to confirm. */
  readonly count?: number | undefined;
  /** The resources whose progress is shown after the change. */
  readonly follow?: readonly Ref[] | undefined;
  /** If set, a failed step does not stop the other steps. */
  readonly independent?: boolean | undefined;
  /** Maps each secret to the text that is shown instead. */
  readonly secrets?: Readonly<Record<string, string>> | undefined;
  /** Shown beside the effects. */
  readonly detail?: Markup;
  /** Shown after the change. */
  readonly progress?: Markup;
}

/** A change that the user has requested. */
export interface Proposal {
  readonly title: string;
  /** The label of the confirm button. Defaults to "Apply". */
  readonly verb?: string | undefined;
  /** Builds the plan. Runs again before applying, to check that the preview is still valid. */
  plan(api: Api): Plan | Promise<Plan>;
  /** It only stops changes, so it is applied although its preview is outdated. */
  readonly isPause?: boolean | undefined;
  /** Called when all steps have been applied. */
  readonly onApplied?: (() => void) | undefined;
  /** Called when the dialog is closed after all steps were applied. */
  readonly onDone?: (() => void) | undefined;
}
