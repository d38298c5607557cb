// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists every built-in module state, such as `core.file.present`, by the name that tasks use.
 *
 * @module
 */

import { ANSIBLE_STATES } from "./ansible_states.ts";
import { COPY_STATES } from "./copy_states.ts";
import { FILE_STATES } from "./file_states.ts";
import { KEEPER_STATES } from "./keeper_states.ts";
import type { ModuleState } from "./module_state.ts";
import { NETWORK_STATES } from "./network_states.ts";
import { RESTART_STATES } from "./restart_states.ts";
import { SOFTWARE_STATES } from "./software_states.ts";
import { SYSTEM_STATES } from "./system_states.ts";

export const HOST_STATES = {
  ...FILE_STATES,
  ...SOFTWARE_STATES,
  ...SYSTEM_STATES,
  ...NETWORK_STATES,
  ...RESTART_STATES,
  ...ANSIBLE_STATES,
};

const PRINT: ModuleState = {
  description: "Prints its parameters, whatever their names, with secrets masked.",
  params: {},
  isOpen: true,
  result: [],
};

export const MODULE_STATES: ReadonlyMap<string, ModuleState> = new Map<string, ModuleState>(
  Object.entries({ ...HOST_STATES, ...COPY_STATES, ...KEEPER_STATES, "core.debug.print": PRINT }),
);
