// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.http.probe`, which sends an HTTP request and checks the response status.
 *
 * @module
 */

import { redactUrl } from "../../../lib/base/redact.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { checkFailureIsReal } from "../host/host.ts";
import { checkRequest, exchange } from "../host/http.ts";
import type { Module } from "../host/plan.ts";

const BODY_BYTES = 65_536;

export const httpModule: Module<"http"> = {
  async "core.http.probe"(params, host) {
    checkRequest(host, params);
    if (host.isDryRun && !params.read_only) {
      throw unpredictable('A dry run sends no request without "read_only: true"');
    }
    const startMs = performance.now();
    const plan = await exchange(host, params, async (status, chunks) => {
      const decoder = new TextDecoder();
      let body = "";
      let size = 0;
      for await (const chunk of chunks) {
        body += decoder.decode(chunk.subarray(0, BODY_BYTES - size), { stream: true });
        size += chunk.length;
        if (size > BODY_BYTES) break;
      }
      return {
        steps: [],
        result: {
          status,
          body,
          truncated: size > BODY_BYTES,
          elapsed_ms: Math.round(performance.now() - startMs),
        },
        failure: params.status_codes.includes(status) ? undefined : failure(
          "status",
          `"${redactUrl(params.url)}" answered ${status}, not ${params.status_codes.join(" or ")}`,
        ),
      };
    }).catch((error) => {
      checkFailureIsReal(host, "The request fails");
      throw error;
    });
    if (plan.failure) checkFailureIsReal(host, plan.failure.message);
    return plan;
  },
};
