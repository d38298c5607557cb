// SPDX-License-Identifier: AGPL-3.0-or-later

/** The messages between the main thread and the worker thread that runs a fleet. @module */

import type { LogFields, LogLevel } from "../../lib/base/log.ts";
import type { FleetOptions } from "./fleet.ts";
import type { MachineView } from "../machine.ts";

/** An action on one machine. */
export type FleetAction = "reboot" | "powerOff" | "powerOn" | "wipeDisk";

/** A request from the main thread. Its reply has the same ID. */
export type FleetRequest =
  & { readonly id: number }
  & (
    | { readonly kind: "start"; readonly options: FleetOptions }
    | { readonly kind: "act"; readonly uuid: string; readonly action: FleetAction }
    | { readonly kind: "calls"; readonly uuid: string }
    | { readonly kind: "memory" }
    | { readonly kind: "stop" }
  );

/** A request without its ID. */
export type FleetRequestBody = FleetRequest extends infer R
  ? R extends unknown ? Omit<R, "id"> : never
  : never;

/** The payload of a reply: call counts by method name, or the saved state. */
export type FleetValue = Map<string, number> | string;

/** A message from the worker thread. */
export type FleetMessage =
  | { readonly kind: "reply"; readonly id: number; readonly value?: FleetValue }
  | { readonly kind: "error"; readonly id: number; readonly text: string }
  /** Sent after changes, at most once per {@linkcode VIEW_INTERVAL_MS}. */
  | { readonly kind: "views"; readonly views: readonly MachineView[] }
  | {
    readonly kind: "log";
    readonly level: Exclude<LogLevel, "silent">;
    readonly message: string;
    readonly fields: LogFields;
  };

/** The minimum interval between two status updates, in milliseconds. */
export const VIEW_INTERVAL_MS = 50;
