// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines, live. @module */

import type { Remote } from "../connection/remote.ts";
import { beginFleet, type MachineRow } from "../fleet/row.ts";
import { useTopic } from "./topic.ts";

/** All machines that the person sees, by name, with all their labels. */
export function useFleet(): Remote<readonly MachineRow[]> {
  return useTopic({
    name: "fleet",
    what: { case: "fleet", value: {} },
    begin: beginFleet,
    lingerMs: 60_000,
  });
}

/** The machines that need a person; the one thing that a hidden tab still follows. */
export function useNeedy(): Remote<readonly MachineRow[]> {
  const what = { case: "fleet", value: { onlyNeedsYou: true } } as const;
  return useTopic({ name: "needy", what, begin: beginFleet, isKeptWhileDozing: true });
}
