"""A sponsor's file, as docs/raise.md describes it, with addresses of ape's test accounts."""

SPONSORS_FILE = """
name = "Raised"
symbol = "RAISED"
authorisedShares = "2000"
[spec]
gpuModel = "H100-SXM5-80GB"
region = "eu-north-1"
gpuCount = 8
gpuMaxPowerWatts = 700
gpuIdlePowerWatts = 90
pueBps = 13000
tariffUsd6PerKwh = 92900
contractedRateUsd6PerGpuHour = 250000
reserveShareBps = 1000
depreciationLifeSeconds = 157680000
pricePaidUsd6 = 300000000000
reserveTargetUsd6 = 60000000000
[offering]
price = "100"
softCap = 750
hardCap = "1,500.0"
closesAt = 2030-03-01
deliverBy = 2030-09-01 12:00:00
onOrderBps = 5000
payee = "0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65"
prospectus = "prospectus.pdf"
operator = "0x9965507D1a55bcC2695C58ba16FB37d819B0A4dc"
transferAgent = "0x976EA74026E726554dB657fA54763abd0C3a0aa9"
testEpochs = 2
maxTariffUsd6PerKwh = 100000
minShares = 10
maxShares = 900
lockRetail = 2031-01-01
excludedCountries = [408]
[[loans]]
rank = 2
maxPrincipal = "50000"
maxRateBps = 0
[[loans]]
rank = 1
maxPrincipal = "100,000.00"
maxRateBps = 1200
"""
