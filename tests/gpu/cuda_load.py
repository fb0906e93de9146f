"""A load that needs only NVIDIA's driver, which compiles the kernel for any GPU since Maxwell."""

from ctypes import CDLL, byref, c_char_p, c_int, c_size_t, c_uint64, c_void_p, pointer

from tests.gpu.bursts import run_in_bursts

GRID = (2_048, 1, 1)
BLOCK = (256, 1, 1)

# The kernel stores its result, because the compiler would otherwise remove the loop.
PTX = b"""
.version 6.0
.target sm_50
.address_size 64

.visible .entry multiply_add(.param .u64 result)
{
    .reg .pred more;
    .reg .u32 rounds;
    .reg .u64 address;
    .reg .f32 value;

    mov.u32 rounds, %tid.x;
    cvt.rn.f32.u32 value, rounds;
repeat:
    fma.rn.f32 value, value, 0.999, 1.0;
    add.u32 rounds, rounds, 1;
    setp.lt.u32 more, rounds, 200000;
    @more bra repeat;

    ld.param.u64 address, [result];
    st.global.f32 [address], value;
    ret;
}
"""


def main():
    cuda = CDLL("libcuda.so.1")

    def call(name, *arguments):
        if status := getattr(cuda, name)(*arguments):
            error = c_char_p()
            cuda.cuGetErrorName(status, byref(error))
            raise SystemExit(f"{name} failed with status {status}: {error.value}")

    device = c_int()
    context = c_void_p()
    call("cuInit", 0)
    call("cuDeviceGet", byref(device), 0)
    call("cuDevicePrimaryCtxRetain", byref(context), device)
    call("cuCtxSetCurrent", context)

    module = c_void_p()
    kernel = c_void_p()
    call("cuModuleLoadData", byref(module), PTX)
    call("cuModuleGetFunction", byref(kernel), module, b"multiply_add")

    result = c_uint64()
    call("cuMemAlloc_v2", byref(result), c_size_t(4))
    parameters = pointer(pointer(result))

    def step():
        call("cuLaunchKernel", kernel, *GRID, *BLOCK, 0, None, parameters, None)
        call("cuCtxSynchronize")

    run_in_bursts(step)


if __name__ == "__main__":
    main()
