import { savedRequest } from "idem-middleware/client.mjs";
// Your own axios instance, which renews its token after a 401.
import { http, readToken } from "./api.js";

export function savedOrder(user) {
  return savedRequest({
    user,
    name: "order",
    url: http.getUri({ url: "/orders" }),
    async headers() {
      await http.get("/me"); // This renews a token that has expired.
      return { Authorization: `Bearer ${readToken()}` };
    },
  });
}
