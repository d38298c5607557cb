// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the HTTP proxy for a URL from the proxy environment variables, and opens CONNECT tunnels
 * through it.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { isIP, type Socket } from "node:net";
import { unescape } from "node:querystring";
import { parseIp, subnetContains } from "../../../lib/lang/ip.ts";
import { failure } from "./failure.ts";

/** The address of a proxy, and the headers that are sent only to the proxy. */
export interface HttpProxy {
  readonly host: string;
  readonly port: number;
  readonly headers: Readonly<Record<string, string>>;
}

/** Local addresses bypass the proxy, which would interpret them as its own host. */
const ALWAYS_DIRECT = "localhost,127.0.0.0/8,0.0.0.0,::1";

/** Returns the host of a URL, without the brackets of an IPv6 address. */
export function nameOf(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, "");
}

export function portOf(url: URL): number {
  return Number(url.port || (url.protocol === "https:" ? 443 : 80));
}

/** Whether an entry of `no_proxy` matches a URL. */
function covers(item: string, url: URL): boolean {
  const name = nameOf(url);
  const bare = isIP(item)
    ? item
    : item.replace(new RegExp(`^\\*?\\.|[[\\]]|:${portOf(url)}$`, "g"), "");
  if (bare === "*") return true;
  if (!isIP(name)) return `.${name}`.endsWith(`.${bare}`);
  return subnetContains(bare, name) || parseIp(bare)?.toString() === name;
}

export function findProxy(url: URL, env: Readonly<Record<string, string>>): HttpProxy | undefined {
  const read = (name: string) => (env[name] ?? env[name.toUpperCase()] ?? "").trim();
  const variable = [url.protocol.replace(":", "_proxy"), "all_proxy"].find(read);
  const direct = `${ALWAYS_DIRECT},${read("no_proxy")}`.toLowerCase().match(/[^\s,;]+/g);
  if (variable === undefined || direct?.some((item) => covers(item, url))) return undefined;
  const text = read(variable);
  const proxy = URL.parse(text.includes("://") ? text : `http://${text}`);
  if (proxy?.protocol !== "http:") {
    throw failure(
      "proxy_invalid",
      `Cannot use the proxy of ${variable}: give it as http://HOST:PORT, or add ${
        nameOf(url)
      } to no_proxy`,
    );
  }
  const account = Buffer.from(unescape(`${proxy.username}:${proxy.password}`)).toString("base64");
  return {
    host: nameOf(proxy),
    port: portOf(proxy),
    headers: proxy.username ? { "proxy-authorization": `Basic ${account}` } : {},
  };
}

/** Opens a CONNECT tunnel through the proxy to the host of a URL. */
export async function openTunnel(proxy: HttpProxy, url: URL, signal: AbortSignal): Promise<Socket> {
  const { request } = await import("node:http");
  const path = `${url.hostname}:${portOf(url)}`;
  const headers = { host: path, ...proxy.headers };
  return await new Promise((resolve, reject) => {
    request({ ...proxy, method: "CONNECT", path, headers, agent: false, signal })
      .on("connect", ({ statusCode }, socket) => {
        if (statusCode === 200) return resolve(socket);
        socket.destroy();
        reject(new Error(`CONNECT was rejected with HTTP status ${statusCode}`));
      }).on("error", reject).end();
  });
}
