// What nearly every test includes. A developer's build compiles it once for all of them.
#pragma once

#include <iostream>
#include <random>

#include "precompiled/base.h"
#include "test.h"
