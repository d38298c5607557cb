// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's controller runtime: it logs a controller's error, and restarts it after a back-off. @module */

import type { Boot } from "../boot/boot.ts";
import { pause, REAL_MS, scaled } from "../boot/timing.ts";

const KEPT_LINES = 40;

/** Sets or clears the error with which a controller fails. */
export function setControllerError(
  { core, kubernetes }: Boot,
  name: string,
  error: string | undefined,
): void {
  if (kubernetes.controllerErrors.get(name) === error) return;
  const errors = new Map(kubernetes.controllerErrors);
  if (error === undefined) errors.delete(name);
  else errors.set(name, error);
  kubernetes.controllerErrors = errors;
  core.changed.fire();
}

/** Writes the `controller-runtime` log, until power-off. All controllers share one back-off. */
export async function restartControllers(boot: Boot): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const log = (level: string, text: string): void => {
    const output = `${new Date(core.clock.nowMs()).toISOString()} \x1b[${level}\x1b[0m ${text}`;
    kubernetes.controllerLog = [...kubernetes.controllerLog, { output }].slice(-KEPT_LINES);
  };
  const fieldsOf = (name: string) => `"component": "controller-runtime", "controller": "${name}"`;
  for (;;) {
    await core.changed.until(() => kubernetes.controllerErrors.size > 0, signal);
    for (let attempt = 0; kubernetes.controllerErrors.size > 0; attempt++) {
      const errors = kubernetes.controllerErrors;
      for (const [name, error] of errors) {
        const text = `controller failed {${fieldsOf(name)}, "error": ${JSON.stringify(error)}}`;
        log("31mERROR", text);
        boot.kernelLog.write("error", `[talos] ${text}`);
      }
      core.changed.fire();
      const realMs = Math.min(
        REAL_MS.firstControllerBackOff * 1.5 ** attempt,
        REAL_MS.longestControllerBackOff,
      );
      await pause(boot, scaled(boot, realMs));
      for (const name of errors.keys()) log("35mDEBUG", `controller starting {${fieldsOf(name)}}`);
    }
  }
}
