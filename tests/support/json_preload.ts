// SPDX-License-Identifier: AGPL-3.0-or-later

/** With `deno test --preload`, makes the clients of test servers use the JSON API. @module */

import { testTransport } from "../../server/api/testing_auth_server.ts";
import { createJsonChannel } from "./json_channel.ts";

let isUsed = false;

testTransport.open = (port, sign) => {
  if (!isUsed) console.log("connected over JSON");
  isUsed = true;
  return createJsonChannel(port, sign);
};
