// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Logger } from "../../lib/base/log.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { answer, routeOf } from "../../lib/rpc/http1/routes.ts";
import { KEEPER_PAGE, type UiSource } from "./files.ts";
import { createUiRoutes } from "./routes.ts";

/**
 * Serves the Keeper's web interface with the files, headers and caching of Batuta's. The page asks
 * for a token itself, so no request is redirected to a sign-in.
 */
export function createKeeperUi(
  source: UiSource,
  log: Logger,
): (request: Request) => Promise<Response> {
  const routes = createUiRoutes({ source, log, startPage: KEEPER_PAGE, mustSignIn: () => false });
  return async ({ method, url, headers: given }) => {
    const { host, pathname, search } = new URL(url);
    const path = pathname + search;
    const { status, fields, body } = await answer(routeOf(routes, method, path), {
      method,
      host,
      path,
      metadata: new Metadata([...given].flat()),
      contentType: "",
      body: new Uint8Array(),
      remoteAddress: "",
      remotePort: 0,
    });
    const headers = new Headers();
    for (let at = 0; at < fields.length; at += 2) {
      headers.append(fields[at] ?? "", fields[at + 1] ?? "");
    }
    return new Response(status === 304 ? null : body as BodyInit, { status, headers });
  };
}
