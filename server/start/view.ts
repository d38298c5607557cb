// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the services that the web interface reads from. @module */

import { systemClock } from "../../base/clock.ts";
import type { Service } from "../../rpc/grpc/service.ts";
import { createViewService, type ViewOptions } from "../view/service.ts";
import type { Context } from "./context.ts";
import type { MachineChannel } from "./machine_channel.ts";

/** They do nothing until somebody calls. */
export function viewServices(
  { log, signal }: Context,
  parts: Omit<ViewOptions, "clock" | "log" | "signal"> & Pick<MachineChannel, "talos">,
): Service[] {
  return [createViewService({ ...parts, clock: systemClock, log, signal })];
}
