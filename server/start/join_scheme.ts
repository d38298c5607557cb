// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Completes a join URL without a scheme from the state. Compose and Helm give the same file to a new
 * server and to one that upgrades, and another scheme would cut off the machines of the latter.
 *
 * @module
 */

import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import type { Config } from "../config/parse_config.ts";
import type { Context } from "./context.ts";

/** The configuration in effect. Call it before the state is seeded. */
export function withJoinScheme(config: Config, state: StateView): Config {
  const { isSchemeImplied, ...url } = config.machineApiAdvertisedUrl;
  if (!isSchemeImplied) return config;
  const last = listResources(state, SiderolinkAPIConfig)[0]?.spec.machineApiAdvertisedUrl ?? "";
  const scheme = config.formerMachineApiUrls.find(({ port }) => port === url.port)?.scheme ??
    (last.startsWith("grpc:") ? "grpc" : "https");
  return { ...config, machineApiAdvertisedUrl: { ...url, scheme } };
}

/** The context of the parts that start after the state. */
export function applyJoinScheme(context: Context, state: StateView): Context {
  const { config, offers } = context;
  return {
    ...context,
    config: withJoinScheme(config, state),
    ...offers && { offers: withJoinScheme(offers, state) },
  };
}
