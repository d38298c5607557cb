// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the preview dialog from any component. @module */

import { createContext, type ReactNode, useContext } from "react";
import type { Proposal } from "./proposal.ts";

/**
 * Shows the operations of a cluster, or `otherwise` while it has none. With `written`, the IDs of
 * the resources that a change has written, it leaves out the rollouts of other patches.
 */
export type ProgressView = (
  props: { id: string; otherwise: ReactNode; written?: readonly string[] | undefined },
) => ReactNode;

/** Provided by `Root`, if the host application has such a view. */
export const ProgressContext = createContext<ProgressView | undefined>(undefined);

/** Provided by `Root`. */
export const ProposeContext = createContext<(proposal: Proposal) => void>(() => {});

/** Returns a function that opens the preview dialog on top of any open dialog. */
export function usePropose(): (proposal: Proposal) => void {
  return useContext(ProposeContext);
}
