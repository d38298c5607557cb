// SPDX-License-Identifier: AGPL-3.0-or-later

/** The thread that answers each message with an RSA key. @module */

import { WORKER_READY } from "../../base/worker.ts";
import { makeRsaKey } from "./rsa.ts";

const scope = globalThis as unknown as Pick<MessagePort, "onmessage" | "postMessage">;
scope.onmessage = () => scope.postMessage(makeRsaKey());
scope.postMessage(WORKER_READY);
