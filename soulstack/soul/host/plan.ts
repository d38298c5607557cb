// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The plan that a module returns: the steps from the current state to the desired state. A real run
 * executes the steps and a dry run reports them, so both are based on the same decision.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import type { HOST_STATES } from "../../destiny/modules/catalogue.ts";
import type { ParamsOf } from "../../destiny/modules/module_state.ts";
import { type Host, runChecked } from "./host.ts";
import type { RunOptions } from "./programs.ts";

/** One change to the host. */
export interface Step {
  /** A short description that starts with a verb. */
  readonly summary: string;
  /** Computes the diff. Called before the step runs, and only if the diff may be shown. */
  readonly diff?: () => Promise<string>;
  readonly needsRoot?: boolean;
  /** Whether the step runs programs whose effects `foresee` does not fully simulate. */
  readonly hasSideEffects?: boolean;
  /** Whether stopping the step would damage the host, so that a timeout or cancellation waits. */
  readonly mustFinish?: boolean;
  readonly act: () => unknown;
  /** Replaces `act` in a dry run: fails if `act` would fail, and records the simulated changes. */
  readonly foresee?: () => unknown;
}

export interface Plan {
  /** Empty if the host is already in the desired state. */
  readonly steps: readonly Step[];
  readonly result: JsonObject;
  /** Fails if the state does not last. Runs after the steps, and in a dry run if there are none. */
  readonly verify?: () => Promise<void>;
  /** Fields of the result that are known only after the steps. */
  readonly resultAfter?: () => JsonObject | Promise<JsonObject>;
  /**
   * The items that external programs change, such as `package "curl"`. Their exit code is not
   * trusted: after the steps, the module plans again and must find nothing left to do.
   */
  readonly subject?: string | readonly string[];
  /** If set, the task fails with this error, but reports its result, and its steps as done. */
  readonly failure?: Error | undefined;
}

type States = typeof HOST_STATES;

/** The parameters of the module state with the given name. */
export type Params<Name extends keyof States> = ParamsOf<States[Name]>;

/** The implementation of all states of a module. `core.file.rendered` never reaches a host. */
export type Module<Name extends string> = {
  readonly [
    State in Exclude<Extract<keyof States, `core.${Name}.${string}`>, "core.file.rendered">
  ]: (params: Params<State>, host: Host) => Plan | Promise<Plan>;
};

/** Returns a step that runs one program and requires root. */
export function programStep(
  host: Host,
  summary: string,
  command: readonly string[],
  options?: RunOptions,
): Step {
  return { summary, needsRoot: true, act: () => runChecked(host, command, options) };
}
