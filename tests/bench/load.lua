-- The load of `make bench`, for wrk. Arguments: the kind of request, the prefix of keys, their number, and the first.
--
-- All requests are created before the first is sent, so that the load generator uses little processor time during the
-- measurement. Only an id is filled in later. Consecutive requests have distant keys, so that they are not neighbours in the
-- table of counters.

local PER_BATCH = 100
local STEP = 7919 -- a prime, so that all keys are used for any round number of them

local requests = {}
local count = 0
local at = 0

-- An id has 16 hex digits that differ between processes, and then the number of its request. It ends the body.
local ID_END = '%016d"}'
local ID_BYTES = 32
local id_format
local sent = 0

local function check(key, more)
  return '{"descriptors":[[{"key":"client_id","value":"' .. key .. '"}]]' .. (more or "") .. "}"
end

-- Creates a request with the keys that `next_key` returns.
local make = {
  increment = function(next_key)
    return wrk.format("POST", "/rate/increment?client_id=" .. next_key())
  end,
  check = function(next_key)
    return wrk.format("GET", "/rate/check?client_id=" .. next_key())
  end,
  hits = function(next_key)
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, check(next_key()))
  end,
  costs = function(next_key)
    local body = check(next_key(), ',"costs":{"input":4000,"output":500,"usd":63600}')
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, body)
  end,
  path = function(next_key)
    local body = check(next_key() .. '"},{"key":"path","value":"/api/things-57/12345/export')
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, body)
  end,
  report = function(next_key)
    return wrk.format("POST", "/v1/report", { ["Content-Type"] = "application/json" }, check(next_key(), ',"hits":1'))
  end,
  report_with_id = function(next_key)
    local body = check(next_key(), ',"hits":1,"id":"' .. ("0"):rep(ID_BYTES) .. '"')
    local whole = wrk.format("POST", "/v1/report", { ["Content-Type"] = "application/json" }, body)
    return whole:sub(1, #whole - ID_BYTES - #'"}')
  end,
  proxied = function(next_key)
    return wrk.format("GET", "/", { ["X-Client-Id"] = next_key() })
  end,
  throttle = function(next_key)
    local body = '{"key":"' .. next_key() .. '","max_burst":1000000000,"count_per_period":1000000000,"period":86400}'
    return wrk.format("POST", "/throttle", { ["Content-Type"] = "application/json" }, body)
  end,
  batch = function(next_key)
    local checks = {}
    for i = 1, PER_BATCH do
      checks[i] = check(next_key())
    end
    local body = '{"checks":[' .. table.concat(checks, ",") .. "]}"
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, body)
  end,
}

-- Formats only one request for each length of key, because wrk.format is slow and every measurement waits for it.
local templates = {}
local function with_key(kind, key)
  if not templates[#key] then
    templates[#key] = { make[kind](function() return ("@"):rep(#key) end):match("^(.-)@+(.*)$") }
  end
  return templates[#key][1] .. key .. templates[#key][2]
end

function init(arguments)
  local kind, prefix, keys, first = arguments[1], arguments[2], tonumber(arguments[3]), tonumber(arguments[4])
  local key = first % keys
  local function next_key()
    key = (key + STEP) % keys
    return prefix .. key
  end
  if kind == "report_with_id" then
    local random = assert(io.open("/dev/urandom", "rb"))
    id_format = ("%02x"):rep(8):format(random:read(8):byte(1, 8)) .. ID_END
    random:close()
  end
  -- Every key is used once before the first is used again.
  count = kind == "batch" and math.ceil(keys / PER_BATCH) or keys
  for i = 1, count do
    requests[i] = kind == "batch" and make.batch(next_key) or with_key(kind, next_key())
  end
end

function request()
  at = at % count + 1
  if id_format then
    sent = sent + 1
    return requests[at] .. id_format:format(sent)
  end
  return requests[at]
end

-- Prints the line that the benchmark parses.
function done(summary)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.timeout
  io.write(string.format("counted requests=%d microseconds=%d refused=%d failed=%d\n",
    summary.requests, summary.duration, errors.status, failed))
end
