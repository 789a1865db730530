-- The usual hand-made guard in nginx's Lua: SET NX with a timeout, a subrequest, and SET of the response.
-- It keeps keys per caller, compares requests, and keeps its lock after a server error.
local redis = require "nginx.redis"

local function connect(socket)
   local client = redis:new()

   client:set_timeout(1000)
   return client:connect("unix:" .. socket) and client
end

local function answer(status, type, body)
   ngx.status = status
   ngx.header.content_type = type
   ngx.header.content_length = #body
   ngx.print(body)
end

return function(socket, lock_ms)
   if not ngx.var.http_idempotency_key then
      return ngx.exit(400)
   end
   ngx.req.read_body()
   local key = ngx.md5(ngx.var.http_authorization or "") .. ngx.var.http_idempotency_key
   local request = ngx.md5(ngx.var.request_uri .. "\n" .. (ngx.req.get_body_data() or ""))
   local client = connect(socket)
   local claimed = client and client:set(key, request, "NX", "PX", lock_ms)
   local stored = claimed == ngx.null and client:get(key)

   if claimed ~= "OK" and type(stored) ~= "string" then
      return ngx.exit(503)
   end
   client:set_keepalive(60000, 256)
   if stored then
      local status, type, body = stored:match("^(%d+) (.-)\n(.*)$", #request + 1)

      if stored:sub(1, #request) ~= request then
         return ngx.exit(422)
      elseif not status then
         return ngx.exit(409)
      end
      return answer(tonumber(status), type, body)
   end

   local response = ngx.location.capture("/backend", {method = ngx.HTTP_POST, always_forward_body = true})
   local type = response.header["Content-Type"]

   client = response.status < 500 and not response.truncated and connect(socket)
   if client and client:set(key, request .. response.status .. " " .. type .. "\n" .. response.body, "EX", 86400) then
      client:set_keepalive(60000, 256)
   end
   return answer(response.status, type, response.body)
end
