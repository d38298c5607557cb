// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares all controllers with dummy adapters, so that checks and documentation generators can
 * read their inputs and outputs without a server.
 *
 * @module
 */

import { type Adapters, controllerCatalogue } from "../controllers/catalogue.ts";
import type { Controller } from "../lib/cosi/controller.ts";

/**
 * A proxy that accepts any call during a controller's declaration. The controller cannot run on it.
 */
function inertAdapter(): unknown {
  const inert: unknown = new Proxy(() => inert, { get: () => inert });
  return inert;
}

/** Declares every controller of the catalogue. */
export function declareControllers(): readonly Controller[] {
  return controllerCatalogue(inertAdapter() as Adapters);
}
