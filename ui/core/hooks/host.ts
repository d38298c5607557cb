// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives components access to their host application (the web interface or Headlamp): the API
 * client, the URL and navigation.
 *
 * @module
 */

import { createContext, useContext } from "react";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { type Api, createApi } from "../connection/api.ts";
import { Live } from "../connection/live.ts";
import { type Cell, createCell } from "../connection/store.ts";
import type { Transport } from "../connection/transport.ts";
import { createShell, type Navigation, path, type Shell } from "./shell.ts";

export { path, useOnline, useParam, useStore } from "./shell.ts";

/** Provided by the host application. */
export interface HostOptions extends Navigation {
  readonly transport: Transport;
  readonly baseUrl: string;
}

/** A shell with a connection to a Batuta server. */
export interface Host extends HostOptions, Shell {
  readonly api: Api;
  readonly live: Live;
  /** Counts the changes applied from this tab. */
  readonly applied: Cell<number>;
}

/** Creates a host. Its stream is open while a `Root` is mounted. */
export function createHost(options: HostOptions): Host {
  const api = createApi(options.transport);
  const live = new Live(api);
  return { ...options, ...createShell(options, live.link), api, live, applied: createCell(0) };
}

/** Provided by `Root`. */
export const HostContext = createContext<Host | undefined>(undefined);

/** The host of this component. */
export function useHost(): Host {
  const host = useContext(HostContext);
  if (host === undefined) throw new Error("Cannot render outside of <Root>");
  return host;
}

/** Returns the path of the most specific page for a resource. */
export function pathOf({ namespace, type, id }: Ref): string {
  if (/^Cluster(s|Statuses)\.omni/.test(type)) return path`/clusters/${id}`;
  if (/^((Cluster)?Machine(s|Statuses)|Links)\.omni/.test(type)) return path`/machines/${id}`;
  return path`/resources/${type}/${id}` +
    (namespace === "default" ? "" : path`?namespace=${namespace}`);
}
