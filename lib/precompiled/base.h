// What nearly every file includes, and what seldom changes. A developer's build compiles it once for all rooms.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/result.h"
#include "base/types.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/net/loop.h"
#include "env/runtime.h"
#include "precompiled/templates.h"
