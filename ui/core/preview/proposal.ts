// SPDX-License-Identifier: AGPL-3.0-or-later

/** Nothing is written before its effect was shown: every change is proposed to the one panel. @module */

import { createContext, type ReactNode, useContext } from "react";
import type { Ref } from "../../../cosi/resource.ts";
import type { Api } from "../connection/api.ts";
import type { Step } from "./steps.ts";

/** What is to be done, and what its author knows of the effects; the server adds its own. */
export interface Plan {
  readonly steps: readonly Step[];
  /** The same by `ctl`; `apply` and `delete` of the writes when left out. */
  readonly command?: string | undefined;
  readonly notes?: readonly string[] | undefined;
  /** What must still be the same when the change is made; the notes when left out. */
  readonly basis?: readonly string[] | undefined;
  /** With any of them nothing is done. */
  readonly problems?: readonly string[] | undefined;
  /** What was asked for and is left out, each with its reason. */
  readonly skipped?: readonly string[] | undefined;
  readonly weight?: "restart" | "reboot" | "dataLoss" | undefined;
  /** Has to be typed where data is lost. */
  readonly name?: string | undefined;
  /** How many things it hits; has to be typed from 20 on. */
  readonly count?: number | undefined;
  /** What is explained after the change, until it is at rest. */
  readonly follow?: readonly Ref[] | undefined;
  /** A step that is refused does not stop the others. */
  readonly independent?: boolean | undefined;
  /** What the panel shows in place of secrets, by the secret. */
  readonly secrets?: Readonly<Record<string, string>> | undefined;
  /** Shown beside the effects. */
  readonly detail?: ReactNode;
  /** Shown after the change. */
  readonly progress?: ReactNode;
}

/** A change that a person asks for. */
export interface Proposal {
  readonly title: string;
  /** On the button; "Apply" when left out. */
  readonly verb?: string | undefined;
  /** Runs again before the change is made, to see whether what was shown still holds. */
  plan(api: Api): Plan | Promise<Plan>;
  /** All steps are made. */
  readonly onApplied?: (() => void) | undefined;
  /** The panel is closed after all steps were made. */
  readonly onDone?: (() => void) | undefined;
}

/** Provided by `Root`. */
export const ProposeContext = createContext<(proposal: Proposal) => void>(() => {});

/** Opens the preview of a change, above whatever is open. */
export function usePropose(): (proposal: Proposal) => void {
  return useContext(ProposeContext);
}
