-- The script of wrk.py. Its arguments: a prefix for keys, ids with commas, the method, the path, the body, and headers as
-- name and value. "{key}" in any of them stands for the prefix and a counter, and "{id}" in the path for each id in turn.
-- The last line of the output is the result, as JSON.

local threads = {}
local prefix, template, has_key
local sent = 0
local ids, id_at = {}, 0
refused, first_refusal = 0, ""  -- global, so that `done` can read them

local function next_key()
  sent = sent + 1
  return string.format("%s%08d", prefix, sent)
end

function setup(thread)
  table.insert(threads, thread)
end

function init(args)
  for id in table.remove(args, 2):gmatch("[^,]+") do
    table.insert(ids, id)
  end
  local headers = {}
  for at = 5, #args, 2 do
    headers[args[at]] = args[at + 1]
  end
  prefix = args[1]
  if args[4] ~= "" then
    headers["Content-Length"] = #args[4]:gsub("{key}", next_key())
  end
  -- wrk.format would count the placeholders in the body, not the keys.
  local lines = { args[2] .. " " .. args[3] .. " HTTP/1.1", "Host: " .. wrk.headers["Host"] }
  for name, value in pairs(headers) do
    table.insert(lines, name .. ": " .. value)
  end
  template = table.concat(lines, "\r\n") .. "\r\n\r\n" .. args[4]
  has_key = template:find("{key}", 1, true)
end

function request()
  local text = has_key and template:gsub("{key}", next_key()) or template
  if #ids > 0 then
    id_at = id_at % #ids + 1
    text = text:gsub("{id}", ids[id_at], 1)
  end
  return text
end

-- wrk itself takes a redirect for a success.
function response(status, _, body)
  if status < 200 or status > 299 then
    refused = refused + 1
    if refused == 1 then
      first_refusal = status .. " " .. body:sub(1, 300)
    end
  end
end

function done(summary, latency)
  local errors = summary.errors
  io.stderr:write(threads[1]:get("first_refusal"))
  print(string.format(
    '{"responses":%d,"bytes":%d,"duration_us":%d,"p50_us":%d,"p99_us":%d,"refused":%d,"socket_errors":%d}',
    summary.requests, summary.bytes, summary.duration, latency:percentile(50), latency:percentile(99),
    threads[1]:get("refused"), errors.connect + errors.read + errors.write + errors.timeout
  ))
end
