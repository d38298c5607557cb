// SPDX-License-Identifier: AGPL-3.0-or-later

import { findSession } from "../../access/sign_in/sessions.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import type { HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { textReply } from "../api/http.ts";
import { createUiRoutes } from "../ui/routes.ts";
import type { ApiPort } from "./api_port.ts";
import type { Context } from "./context.ts";

/** Creates the routes of the web interface, or a 404 route if it is disabled. */
export function uiRoutes(
  { ui, config, log }: Context,
  { url }: ApiPort,
  state: StateView,
): HttpRoutes {
  if (ui === undefined) {
    return { "/ui/*": () => textReply(404, ["The web interface is off (ui.enabled)"]) };
  }
  const site = { state, url, clock: systemClock };
  return createUiRoutes({
    source: ui,
    mustSignIn: (request) => config.auth.enabled && findSession(site, request) === undefined,
    log,
  });
}
