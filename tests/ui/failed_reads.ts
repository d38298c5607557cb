// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the server's answers to some requests of a page fail. @module */

import { fromBinary, toJsonString } from "@bufbuild/protobuf";
import type { Page, Request } from "playwright-core";
import { framed, WEB } from "../../lib/rpc/grpc/testing_web.ts";
import { SubscribeRequestSchema } from "../../proto/gen/batuta/view_pb.ts";

/** The address and the content of a request, as text. */
export function wordsOf(request: Request): string {
  const message = request.postDataBuffer()?.subarray(5);
  if (message === undefined || !request.url().endsWith("/Subscribe")) {
    return request.url() + message;
  }
  return toJsonString(SubscribeRequestSchema, fromBinary(SubscribeRequestSchema, message));
}

/** Fails each request that has the text `source`, unless `isDue` resolves to false. */
export async function failReads(
  page: Page,
  source: string,
  reason: string,
  isDue = (): Promise<boolean> => Promise.resolve(true),
): Promise<void> {
  await page.route(/\.\w+\/[A-Z]\w+$/, async (route) => {
    if (!wordsOf(route.request()).includes(source) || !await isDue()) return await route.continue();
    const body = framed(`grpc-status: 13\r\ngrpc-message: ${reason}\r\n`).fill(0x80, 0, 1);
    await route.fulfill({ headers: WEB, body });
  });
}
