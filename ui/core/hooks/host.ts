// SPDX-License-Identifier: AGPL-3.0-or-later

/** What components get from the program around them: the server, addresses and navigation. @module */

import { createContext, useContext, useSyncExternalStore } from "react";
import type { Ref } from "../../../cosi/resource.ts";
import { type Api, createApi } from "../connection/api.ts";
import { Live } from "../connection/live.ts";
import { type Cell, createCell, type Store } from "../connection/store.ts";
import type { Transport } from "../connection/transport.ts";
import { createKeyboard, type Keyboard } from "./keyboard.ts";

/** What a host brings. Addresses are without its prefix: `/machines?q=offline`. */
export interface HostOptions {
  readonly transport: Transport;
  readonly baseUrl: string;
  readonly address: Store<string>;
  navigate(to: string, options?: { readonly replace?: boolean }): void;
  href(to: string): string;
}

/** One for each tab. */
export interface Host extends HostOptions {
  readonly api: Api;
  readonly live: Live;
  readonly keyboard: Keyboard;
  /** Counts the changes that were applied from here. */
  readonly applied: Cell<number>;
  /** What is shown for a moment, and read aloud. */
  readonly message: Cell<{ readonly text: string } | undefined>;
}

/** Creates a host; its stream is open while a `Root` shows it. */
export function createHost(options: HostOptions): Host {
  const api = createApi(options.transport);
  return {
    ...options,
    api,
    live: new Live(api),
    keyboard: createKeyboard(),
    applied: createCell(0),
    message: createCell<{ text: string } | undefined>(undefined),
  };
}

/** Provided by `Root`. */
export const HostContext = createContext<Host | undefined>(undefined);

/** The host of this component. */
export function useHost(): Host {
  const host = useContext(HostContext);
  if (host === undefined) throw new Error("Cannot render outside of <Root>");
  return host;
}

/** The present value of a store. */
export function useStore<T>(store: Store<T>): T {
  return useSyncExternalStore(store.subscribe, store.get);
}

/** Whether the stream is open. */
export function useOnline(): boolean {
  return useStore(useHost().live.link).status === "online";
}

function queryOf(address: string): URLSearchParams {
  return new URLSearchParams(address.replace(/^[^?]*/, ""));
}

/** A text that is kept in the address. */
export function useParam(name: string, fallback = ""): [string, (value: string) => void] {
  const { address, navigate } = useHost();
  const value = useSyncExternalStore(address.subscribe, () => queryOf(address.get()).get(name));
  return [value ?? fallback, (next) => {
    const query = queryOf(address.get());
    if (next === fallback) query.delete(name);
    else query.set(name, next);
    const text = query.toString().replace(/%3A|%2C/g, decodeURIComponent);
    navigate(address.get().replace(/\?.*/s, "") + (text && `?${text}`), { replace: true });
  }];
}

/** An address whose values cannot leave their places. */
export function path(parts: TemplateStringsArray, ...values: readonly string[]): string {
  return String.raw({ raw: parts }, ...values.map((one) => encodeURIComponent(one.toWellFormed())));
}

/** The page that tells most about a resource. */
export function pathOf({ namespace, type, id }: Ref): string {
  if (/^Cluster(s|Statuses)\.omni/.test(type)) return path`/clusters/${id}`;
  if (/^((Cluster)?Machine(s|Statuses)|Links)\.omni/.test(type)) return path`/machines/${id}`;
  return path`/resources/${type}/${id}` +
    (namespace === "default" ? "" : path`?namespace=${namespace}`);
}
