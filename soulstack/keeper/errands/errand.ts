// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines an errand: an ad-hoc call of one module on one host. It runs as a destiny of one task, so
 * it works through agents and SSH, and fails over like any other run.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { SourceError, suggest } from "../../destiny/finding.ts";
import { lint } from "../../destiny/lint/lint.ts";
import { MODULE_STATES } from "../../destiny/modules/catalogue.ts";
import { checkParams } from "../../destiny/modules/params.ts";
import { VAULT_PREFIX } from "../../destiny/secrets.ts";
import type { Destiny } from "../../destiny/source/task.ts";
import { fromJson, textsOf } from "../../destiny/value.ts";
import { problem } from "../problem.ts";

export interface Errand {
  readonly module: string;
  readonly params: JsonObject;
  readonly timeoutSeconds: number;
}

/** Whether a module runs on a host and needs no file from a repository. */
export function isErrandModule(name: string): boolean {
  const state = MODULE_STATES.get(name);
  return state !== undefined && !state.onKeeper && !/\.(?:rendered|copied|role)$/.test(name);
}

/** Validates the module and its parameters. */
export function checkErrand({ module, params }: Errand): void {
  const state = MODULE_STATES.get(module);
  if (state === undefined || !isErrandModule(module)) {
    const advice = state
      ? "it runs on the Keeper or needs a repository, so use it in a scenario"
      : suggest(module, MODULE_STATES.keys().filter(isErrandModule));
    throw problem("validation-failed", `Cannot run module "${module}" ad hoc: ${advice}`);
  }
  // The messages about a secret parameter do not quote its value, and any value may be a secret.
  const hidden = Object.entries(state.params).map((
    [name, param],
  ) => [name, { ...param, secret: true }]);
  const faults = checkParams({ ...state, params: Object.fromEntries(hidden) }, params).map((
    { param, message },
  ) => ({ path: `input.${param}`, message }));
  if (textsOf(fromJson(params)).some((text) => text.startsWith(VAULT_PREFIX))) {
    faults.push({ path: "input", message: "must not refer to a secret: use a scenario" });
  }
  if (faults.length > 0) {
    throw problem("validation-failed", `The input of "${module}" is not valid`, faults);
  }
}

/** The parameters are the destiny's input `params`, so `${` in a command is never evaluated. */
export function destinyOf({ module, params, timeoutSeconds }: Errand): Destiny {
  const names = Object.keys(params).filter((name) => params[name] !== null);
  const isCommand = MODULE_STATES.get(module)?.result.includes("exit_code");
  const task = {
    name: module,
    module,
    params: Object.fromEntries(
      names.map((name) => [name, `\${ input.params[${JSON.stringify(name)}] }`]),
    ),
    timeout: `${timeoutSeconds}s`,
    ...isCommand && { failed_when: "register.self.exit_code != 0" },
  };
  const input = {
    params: { type: "object", required: true, properties: {}, additional_properties: true },
  };
  const { destinies, findings } = lint(
    new Map([
      ["destiny.yml", JSON.stringify({ name: "errand", input })],
      ["tasks/main.yml", JSON.stringify([task])],
    ]),
  );
  const [destiny, errors] = [
    destinies.get("."),
    findings.filter(({ severity }) => severity === "error"),
  ];
  if (destiny === undefined || errors.length > 0) throw new SourceError(errors);
  return destiny;
}
