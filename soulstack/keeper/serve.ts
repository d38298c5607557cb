// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts one Keeper instance: its backends, agent listeners, API, metrics and cleanup job.
 *
 * @module
 */

import type { Logger } from "../../lib/base/log.ts";
import { requireOperator } from "./access/first_operator.ts";
import { openTokens } from "./access/tokens.ts";
import { listenForMetrics, listenForOperators } from "./api/listen.ts";
import type { UiHandler } from "./api/routes.ts";
import { type Backends, openBackends } from "./backends.ts";
import type { KeeperConfig } from "./config/config.ts";
import { reportHealth } from "./health_metrics.ts";
import { Reaper } from "./reaper/reaper.ts";
import { type RunningFleet, startFleet } from "./start_fleet.ts";

/** A running instance. */
export interface Keeper {
  readonly backends: Backends;
  readonly fleet: RunningFleet;
  /** The URL of the REST and MCP API. */
  readonly url: string;
  readonly metricsUrl: string;
  /** Lets the tasks that run over SSH end first. */
  close(): Promise<void>;
}

interface KeeperOptions {
  readonly log: Logger;
  /** Opens the files of the web interface. Not called if the configuration switches it off. */
  readonly openUi?: (() => UiHandler) | undefined;
}

/** Starts all components. If one fails to start, those already started are closed. */
export async function startKeeper(
  config: KeeperConfig,
  { log, openUi }: KeeperOptions,
): Promise<Keeper> {
  await using stack = new AsyncDisposableStack();
  const backends = await openBackends(config, log, stack);
  await requireOperator(backends.sql);
  const tokens = await openTokens(config, backends.vault);
  const fleet = stack.adopt(await startFleet(backends), (each) => each.stop());
  const ui = config.ui.enabled ? openUi?.() : undefined;
  const { url } = stack.use(await listenForOperators(fleet, tokens, ui));
  reportHealth(backends);
  const metricsUrl = stack.use(await listenForMetrics(fleet)).url;
  if (config.reaper.enabled) stack.use(new Reaper(fleet));
  const started = stack.move();
  log.info("keeper started", { id: config.kid, address: url });
  const close = async () => {
    await fleet.exchange.drain();
    await started.disposeAsync();
  };
  return { backends, fleet, url, metricsUrl, close };
}
