// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts the server's defaults into effect once its state is open. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { LATEST_DEFAULTS } from "../../resources/system/recommended_settings.ts";
import { listMissingKeys } from "../config/defaults.ts";
import { resolveDefaults } from "../seed/stored_defaults.ts";
import type { Context } from "./context.ts";

/** Returns the context for all later components, and logs the protections that are off. */
export async function applyDefaults(context: Context, state: StateCore): Promise<Context> {
  const { bundles, log } = context;
  const config = resolveDefaults(context.config, state);
  const missing = listMissingKeys(config.recommended).join(", ");
  if (missing !== "") {
    const advice = config.recommended.newer.length > 0
      ? `set defaults: "${LATEST_DEFAULTS}" in the configuration`
      : 'run "batuta ctl doctor"';
    log.warn("recommended protections are off", { reason: `${missing}; ${advice}` });
  }
  const offers = bundles && (await import("./registry.ts")).withBundledVersions(config, bundles);
  return { ...context, config, ...offers && { offers } };
}
